package netloop

import (
	"errors"

	"golang.org/x/net/http2"
)

var errBrokenOff = errors.New("netloop: the response is incomplete")

// finish closes the connection gracefully. It sends the rest, GOAWAY and FIN, and waits for the client's FIN: a socket that is closed with
// unread bytes sends a reset, which can overtake what was sent. Open streams end with the cause.
func (c *conn) finish(cause error) {
	if c.phase >= closing {
		return
	}
	c.cause = cause
	c.phase = closing
	c.since = c.loop.tick
	if c.http2 != nil {
		c.http2.Close(http2.ErrCodeNo)
	} else if c.only != nil {
		c.drop(c.only, cause)
	}
	c.continueClose()
}

// continueClose goes on with finish as far as the socket takes bytes.
func (c *conn) continueClose() {
	l := c.loop
	if len(c.unsent) == 0 && c.http2 != nil {
		if p := c.http2.Output(); len(p) > 0 {
			l.out = append(l.out[:0], p...)
			c.http2.Flushed(len(p))
			c.send(l.out)
		}
	}
	if len(c.unsent) == 0 && c.phase == closing && !c.finSent {
		c.finSent = true
		if c.secure != nil {
			_ = c.secure.CloseWrite()
		}
		if len(c.unsent) == 0 {
			_ = c.socket.closeWrite()
		}
		c.since = l.tick
	}
	if c.phase == closing {
		c.setAlarm()
	}
}

// abort closes the connection at once.
func (c *conn) abort(cause error) {
	if c.phase == closed {
		return
	}
	if c.cause == nil {
		c.cause = cause
	}
	l := c.loop
	c.phase = closed
	if c.http2 != nil {
		c.http2.Close(http2.ErrCodeCancel)
	} else if c.only != nil {
		c.drop(c.only, c.cause)
	}
	l.wheel.Unset(&c.alarm)
	l.poll.forget(c)
	_ = c.socket.close()
	c.unsent, c.waiting, c.mirror = nil, nil, nil
	*c.peerSlot() = peerInfo{}
	l.conns.remove(c)
	l.connections.Add(-1)
	c.engine.places.remove(c)
}

// reset is abort with a TCP reset instead of FIN.
func (c *conn) reset() {
	if s, ok := c.socket.(interface{ resetOnClose() }); ok {
		s.resetOnClose()
	}
	c.abort(errBrokenOff)
}

// goAwayIfAsked is goAway, but not before the first request: a client that gets no answer at all would connect again and again.
func (c *conn) goAwayIfAsked() {
	if c.asked || c.http2 == nil {
		c.goAway()
	}
}

// goAway sends GOAWAY, so that the connection ends after its last stream.
func (c *conn) goAway() {
	if c.phase >= goingAway {
		return
	}
	if c.http2 == nil {
		c.phase = goingAway // its stream ends when its Body does
		return
	}
	c.phase = goingAway
	c.since = c.loop.tick
	c.http2.Shutdown()
	c.loop.queueServe(c)
	c.setAlarm()
}

package netloop

import (
	"errors"
	"net"

	"freshet/relay/push"
)

// readSize is how many bytes are read at once: a TLS record.
const readSize = 16 << 10

// ready is called by the poller when the socket has become readable or writable.
func (c *conn) ready(readable, writable bool) {
	if c.phase == closed {
		return
	}
	l := c.loop
	if readable {
		c.queueRead()
	}
	if writable && c.mirror != nil && c.mirror.isFull {
		c.mirror.isFull = false
		l.queueServe(c)
	}
	if writable && len(c.unsent) > 0 {
		c.flush()
		if len(c.unsent) == 0 && c.phase != closed {
			l.queueServe(c)
		}
	}
}

func (c *conn) queueRead() {
	if c.queued&toRead == 0 {
		c.queued |= toRead
		c.loop.toRead.Push(c)
	}
}

// read reads what the client has sent, as much as one turn allows.
func (c *conn) read() {
	l := c.loop
	from := c.transport()
	for range 4 {
		if c.phase == closed {
			return
		}
		if body := c.duplexBody(); body != nil && body.Paused() {
			return
		}
		if l.begun >= turnRequests {
			break
		}
		n, err := from.Read(l.in[:])
		if n > 0 {
			c.receive(l.in[:n])
		}
		switch {
		case err == nil:
		case isTemporary(err):
			switch {
			case c.phase == closed:
			case c.http2 != nil:
				c.afterReceive()
			case c.secure != nil:
				slimIfRead(c.secure) // the read has grown a buffer, and a viewer over HTTP/1.1 rarely sends anything
			}
			return
		case c.phase == closed:
			return
		default:
			c.abort(push.ErrGone)
			return
		}
	}
	if c.phase != closed {
		if c.http2 != nil {
			c.afterReceive()
		}
		c.queueRead()
	}
}

func isTemporary(err error) bool {
	if err == errWouldBlock {
		return true
	}
	var ne net.Error
	return errors.As(err, &ne) && ne == errWouldBlock
}

// receive gives p to the protocol.
func (c *conn) receive(p []byte) {
	if c.phase == closing {
		return // it waits for FIN only
	}
	if body := c.duplexBody(); body != nil {
		c.receiveDuplex(body, p)
		return
	}
	if c.http2 == nil {
		// A subscriber over HTTP/1.1 has nothing more to say. A little is ignored.
		if c.arrived += int32(len(p)); c.arrived > maxIgnored {
			c.abort(push.ErrGone)
		}
		return
	}
	if c.partial {
		c.arrived += int32(len(p))
	}
	if err := c.http2.Receive(c.loop.now, p); err != nil {
		c.engine.Log.Debug("connection error", "remote", c.remote, "err", err)
		c.loop.count.ProtocolErrors++
		c.finish(err)
	}
}

// maxIgnored is how many bytes a subscriber over HTTP/1.1 may send after its request.
const maxIgnored = 64 << 10

// afterReceive updates the connection after h2 has received something.
func (c *conn) afterReceive() {
	if c.phase == opening && c.http2.Ready() {
		c.phase = open
		c.since = c.loop.tick
		c.setAlarm()
	}
	if c.loop.leaving {
		c.goAwayIfAsked()
	}
	switch {
	case !c.http2.Partial() || c.phase == opening:
		c.partial = false
	case !c.partial || int(c.arrived) > 4*c.engine.HeaderBytes:
		// If more has come than a header or frame may have, another one has begun.
		c.partial = true
		c.arrived = 0
		c.begun = c.loop.tick
		c.loop.wheel.SetBefore(&c.alarm, c.begun+c.loop.header)
	}
	if len(c.http2.Output()) > 0 || c.http2.Done() {
		c.loop.queueServe(c)
	}
}

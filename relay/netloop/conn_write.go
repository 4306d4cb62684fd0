package netloop

import (
	"errors"

	"freshet/relay/push"
)

const (
	maxRecord = 16 << 10  // what one TLS record holds
	maxUnsent = 256 << 10 // more than one turn can leave, so only a client exceeds it that makes us answer and does not read
)

var errUnsent = errors.New("netloop: the peer asks for answers and does not read")

// isFull reports whether the connection waits for room in its socket, since c.progress.
func (c *conn) isFull() bool { return len(c.unsent) > 0 || c.mirror != nil && c.mirror.isFull }

// send sends p, through TLS if there is any.
func (c *conn) send(p []byte) {
	var err error
	switch {
	case c.secure == nil:
		err = c.put(p)
	case len(p) <= maxRecord:
		_, err = c.secure.Write(p)
	default:
		// The tls.Conn makes several records, which are written together.
		c.loop.wire = c.loop.wire[:0]
		c.gathered = true
		_, err = c.secure.Write(p)
		c.gathered = false
		if err == nil {
			err = c.put(c.loop.wire)
		}
	}
	if err != nil {
		c.abort(push.ErrGone)
	}
}

// put writes p to the socket, and keeps the rest in unsent.
func (c *conn) put(p []byte) error {
	if len(c.unsent) > 0 {
		if len(c.unsent)+len(p) > maxUnsent {
			return errUnsent
		}
		c.unsent = append(c.unsent, p...)
		return nil
	}
	if c.loop.batch.add(c, p) {
		return nil
	}
	n, err := c.socket.write(p)
	l := c.loop
	l.count.Writes++
	l.count.Written += uint64(n)
	if err == errWouldBlock {
		c.unsent = append(c.unsent, p[n:]...)
		c.progress = l.tick
		l.wheel.SetBefore(&c.alarm, l.tick+l.stall)
		return nil
	}
	return err
}

// flush writes unsent when the socket has room again.
func (c *conn) flush() {
	l := c.loop
	n, err := c.socket.write(c.unsent)
	l.count.Writes++
	l.count.Written += uint64(n)
	if n > 0 {
		c.progress = l.tick
		if c.unsent = c.unsent[n:]; len(c.unsent) == 0 {
			c.unsent = nil
		}
	}
	if err != nil && err != errWouldBlock {
		c.abort(push.ErrGone)
		return
	}
	if c.phase == closing {
		c.continueClose()
	}
}

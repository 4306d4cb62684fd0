package netloop

import (
	"freshet/relay/internal/duplex"
	"freshet/relay/internal/fanout"
)

// duplexBody returns the body of an upgraded connection, or nil.
func (c *conn) duplexBody() duplex.Body {
	if c.only == nil {
		return nil
	}
	body, _ := c.only.body.(duplex.Body)
	return body
}

// receiveDuplex passes input to the body, which may reply or change its filter.
func (c *conn) receiveDuplex(body duplex.Body, p []byte) {
	body.Receive(p)
	c.loop.fanouts.Refilter(c.only, fanout.FilterOf(body))
	c.wait(c.only)
}

// resumed is the duplex.Waker of a connection, and the task that it posts.
type resumed conn

func (r *resumed) Wake() { r.loop.push(r) }

func (r *resumed) run(*loop) {
	c := (*conn)(r)
	if body := c.duplexBody(); body != nil {
		c.receiveDuplex(body, nil)
		c.queueRead() // the poller does not report again what arrived during the pause
	}
}

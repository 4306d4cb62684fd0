package netloop

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"time"

	"golang.org/x/net/http2"
)

// fail ends a connection before its first request.
func (c *conn) fail(err error) {
	c.engine.counters.failedHandshakes.Add(1)
	c.engine.Log.Debug("handshake failed", "remote", c.remote, "err", err)
	_ = c.Close()
}

// connect takes the results of negotiate, and gives the connection to a loop for HTTP/2, or to net/http for HTTP/1.1.
func (c *conn) connect(multiplexed bool, err error) {
	e := c.engine
	if err != nil {
		c.fail(err)
		return
	}
	_ = c.net.SetDeadline(time.Time{})
	if !multiplexed {
		c.net = quiet(c.net)
		c.serveHTTP1()
		return
	}
	// The loop waits for the client's preface, for Engine.Handshake at most.
	if err := c.handOver(e.pick()); err != nil {
		if !errors.Is(err, net.ErrClosed) { // which a guest is when it loses its place
			e.Log.Warn("connection not handed over", "err", err)
		}
		_ = c.Close()
		return
	}
	c.loop.push((*arrived)(c))
	if c.guest != nil {
		c.guest.SetClose(func() { c.loop.push((*evicted)(c)) })
	}
}

// negotiate does the handshake, and finds out whether the client speaks HTTP/2. It blocks.
func (c *conn) negotiate(secure *tls.Config) (h2 bool, err error) {
	e := c.engine
	setSocketOptions(c.net, e.UnsentBytes, e.Unacked)
	deadline := time.Now().Add(e.Handshake)
	_ = c.net.SetDeadline(deadline)
	if secure == nil {
		return c.sniff()
	}
	c.computingSince = time.Since(e.start)
	c.secure = tls.Server(c, secure)
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	if err := c.secure.HandshakeContext(ctx); err != nil {
		return false, err
	}
	return c.secure.ConnectionState().NegotiatedProtocol == http2.NextProtoTLS, nil
}

// endComputing is called before each blocking write. The first one follows the key exchange.
func (c *conn) endComputing() {
	if c.computingSince != 0 {
		c.gate().Computed(time.Since(c.engine.start) - c.computingSince)
		c.computingSince = 0
	}
}

var errNotHTTP = errors.New("netloop: neither HTTP/2's preface nor a request line of HTTP/1.1")

// sniff reads the preface of HTTP/2, or another first line, and leaves it to be read again. A line without a version of HTTP is an error,
// and gets no answer: that would be HTTP/1.1, and the client may have tried to speak HTTP/2 (RFC 9113 3.4).
func (c *conn) sniff() (h2 bool, err error) {
	const preface = http2.ClientPreface
	first := make([]byte, 0, max(512, len(c.prefix)))
	for {
		n, err := c.Read(first[len(first):cap(first)])
		first = first[:len(first)+n]
		if len(first) >= len(preface) && string(first[:len(preface)]) == preface {
			c.prefix = first
			return true, nil
		}
		if string(first) != preface[:min(len(first), len(preface))] {
			if done, err := firstLine(first, c.engine.HeaderBytes); done {
				c.prefix = first
				return false, err
			}
		}
		if err != nil {
			return false, err
		}
		if len(first) == cap(first) {
			first = slices.Grow(first, cap(first))
		}
	}
}

// firstLine reports whether the bytes have a complete first line, or are longer than one may be, which net/http answers.
func firstLine(come []byte, most int) (done bool, err error) {
	line, _, whole := bytes.Cut(come, []byte("\n"))
	switch {
	case !whole:
		return len(come) > most, nil
	case len(bytes.TrimRight(line, "\r")) > 0 && !bytes.Contains(line, []byte(" HTTP/")):
		return true, errNotHTTP
	}
	return true, nil
}

// handOver gives the connection to a loop. From now on only the loop reads, writes and closes it.
func (c *conn) handOver(l *loop) error {
	s, err := l.poll.adopt(c.net, c)
	if err != nil {
		return err
	}
	if c.secure != nil {
		slim(c.secure)
	}
	c.loop, c.socket = l, s
	c.net = nil
	return nil
}

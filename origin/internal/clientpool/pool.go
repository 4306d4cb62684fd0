// Package clientpool gives a feed a new connection after a failure.
//
// A failed attempt may have used a connection to a host that is retired, and HTTP clients keep such
// connections. They offer no way to leave one that other streams share. So after a failure the feed takes a
// new client for all further attempts, and closes the old one when its last stream has ended.
// A caller's *http.Transport stays in use, since its Clone would lack what RegisterProtocol has added.
package clientpool

import (
	"io"
	"net/http"
	"sync"
)

// A Pool has the HTTP clients of a Source.
type Pool struct {
	mu      sync.Mutex
	current *Client
}

// A Client is one of a Pool.
type Client struct {
	*http.Client
	attempts int  // that use it; guarded by Pool.mu
	isOwn    bool // its transport is not the caller's
}

// Start gives the Pool its first client.
func (p *Pool) Start(c *http.Client, isOwn bool) { p.current = &Client{Client: c, isOwn: isOwn} }

// Newest returns the client for a request that is part of no attempt.
func (p *Pool) Newest() *http.Client {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.current.Client
}

// Acquire returns the client for an attempt, which must release it.
func (p *Pool) Acquire() *Client {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.current.attempts++
	return p.current
}

// Release ends an attempt. With retire, no later one uses the client's connections.
func (p *Pool) Release(c *Client, retire bool) {
	p.mu.Lock()
	c.attempts--
	if retire && c == p.current {
		if transport := c.copyTransport(); transport != nil {
			client := *c.Client
			client.Transport = transport
			p.current = &Client{Client: &client, isOwn: true}
		}
	}
	isUnused := c != p.current && c.attempts == 0
	p.mu.Unlock()

	closer, isCloser := c.Transport.(io.Closer)
	switch {
	case isUnused && c.isOwn && isCloser:
		_ = closer.Close() // nobody waits for the result
	case isUnused || retire:
		c.CloseIdleConnections()
	}
}

// copyTransport returns a transport with the same settings and no connections, or nil if it cannot.
func (c *Client) copyTransport() http.RoundTripper {
	switch t := c.Transport.(type) {
	case *http.Transport:
		if c.isOwn {
			return t.Clone()
		}
	case cloningTransport:
		return t.Clone()
	}
	return nil
}

// A cloningTransport is that of Source.Client. A copy that is an io.Closer is closed after its last use.
type cloningTransport interface {
	// Clone returns a transport with the same settings and no connections.
	Clone() http.RoundTripper
}

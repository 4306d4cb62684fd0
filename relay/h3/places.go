package h3

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"

	"github.com/quic-go/quic-go/http3"

	"freshet/relay/clients"
)

// places counts a server's connections, from their first packets on.
type places struct {
	// Static after init.
	server   *Server
	draining chan struct{} // closed by beginDrain

	mu      sync.Mutex
	count   int                // connections
	conns   map[*conn]struct{} // connections that are served
	closed  bool               // new connections are refused
	emptied chan struct{}      // closed when count falls to 0, if somebody asked
}

// A refusal says why a connection or a request was not admitted. It is a label of a metric.
type refusal int

const (
	refusedFull       refusal = iota // Server.Places
	refusedAddress                   // the same, of one address
	refusedHandshakes                // Server.Handshakes
	refusedLeaving                   // the server drains
	refusedRequests                  // Server.Requests
	refusedDepartures                // Server.Departures
	refusedCap                       // Server.Policy
	refusals
)

func (p *places) init(s *Server) {
	p.server = s
	p.draining = make(chan struct{})
	p.conns = make(map[*conn]struct{})
}

// client returns the client that a connection from there counts for. The connections of a proxy count for none.
func (p *places) client(from net.Addr) netip.Addr {
	if addr := clients.AddrOf(from); !p.server.Proxies.Has(addr) {
		return addr
	}
	return netip.Addr{}
}

// add counts c for a client, or returns why it must be refused.
func (p *places) add(c *conn, client netip.Addr) (why refusal, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return refusedLeaving, false
	}
	holder, err := p.server.Places.Take(client)
	switch err {
	case clients.ErrFull:
		return refusedFull, false
	case clients.ErrShare:
		return refusedAddress, false
	}
	c.holder = holder
	p.count++
	return 0, true
}

// opened adds c to the connections that are served, unless it must be closed.
func (p *places) opened(c *conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || c.gone {
		return false
	}
	p.conns[c] = struct{}{}
	p.server.stats.opened.Add(1)
	return true
}

// identify counts c for its address, which the handshake has proved, and reports whether that may have one more connection.
func (p *places) identify(c *conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.gone {
		return false
	}
	c.identified = true
	holder, err := p.server.Places.Move(c.holder, p.client(c.quic.RemoteAddr()))
	if err != nil {
		p.server.stats.refused[refusedAddress].Add(1)
		return false
	}
	c.holder = holder
	return true
}

// end stops counting c.
func (p *places) end(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.gone = true
	p.server.Places.Give(c.holder)
	delete(p.conns, c)
	if p.count--; p.count == 0 && p.emptied != nil {
		close(p.emptied)
		p.emptied = nil
	}
}

// open returns the connections that are served.
func (p *places) open() []*conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Keys(p.conns))
}

// refuseNew refuses new connections from now on.
func (p *places) refuseNew() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
}

// endHandshakes ends all handshakes, and waits until http3 knows every connection that it will ever get. http3.Server.Shutdown does not
// allow others to come meanwhile.
func (p *places) endHandshakes() {
	for _, c := range p.open() {
		p.mu.Lock()
		handshaking := !c.identified
		p.mu.Unlock()
		if handshaking {
			c.close(http3.ErrCodeNoError, "shutting down")
		}
		<-c.entered
	}
}

// beginDrain has connections closed as soon as nothing is open on them.
func (p *places) beginDrain() { close(p.draining) }

func (p *places) isDraining() bool {
	select {
	case <-p.draining:
		return true
	default:
		return false
	}
}

// drainBegins returns a channel that is closed by beginDrain, and nil afterwards.
func (p *places) drainBegins() <-chan struct{} {
	if p.isDraining() {
		return nil
	}
	return p.draining
}

// closeAll closes the connections that are served.
func (p *places) closeAll() {
	for _, c := range p.open() {
		c.close(http3.ErrCodeNoError, "shutting down")
	}
}

// empty returns a channel that is closed when there are no connections.
func (p *places) empty() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	emptied := make(chan struct{})
	if p.count == 0 {
		close(emptied)
	} else {
		p.emptied = emptied
	}
	return emptied
}

package netloop

import (
	"net"
	"net/netip"
	"sync"
	"sync/atomic"

	"freshet/relay/clients"
	"freshet/relay/internal/clientnet"
	"freshet/relay/internal/reserve"
)

// places counts an engine's connections, from accept to close.
type places struct {
	// Static after construction.
	proxies clients.Proxies
	quota   *clients.Quota
	reserve *reserve.Reserve // nil = none

	lacksDescriptors atomic.Bool // a listener has had to use its spare ones

	mu      sync.Mutex
	open    int
	guests  int           // the part of open that is in the reserve
	emptied chan struct{} // closed when open falls to 0, if somebody asked
}

// A refusal says why a connection was not admitted. It is a label of a metric.
type refusal int

const (
	refusedFull       refusal = iota // Engine.Places
	refusedAddress                   // the same, of one address
	refusedHandshakes                // Engine.Handshakes
	refusedDescriptor                // the process has no descriptor left
	refusals
)

// client returns the client that c counts for. The connections of a proxy count for none.
func (p *places) client(c *conn) netip.Addr {
	if addr := clients.AddrOf(c.remote); !p.proxies.Has(addr) {
		return addr
	}
	return netip.Addr{}
}

// add counts c as a connection. Its error is that of clients.Quota.Take.
func (p *places) add(c *conn) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	err := p.takePlace(c)
	if err == nil {
		p.open++
	}
	return err
}

// identify counts c for the client that its proxy has named, and reports whether that may have it.
func (p *places) identify(c *conn, client net.Addr) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.left {
		return false
	}
	c.remote = client
	if c.guest != nil {
		return c.guest.Identify(clientnet.Of(p.client(c)))
	}
	place, err := p.quota.Move(c.holder, p.client(c))
	c.holder = place
	return err == nil
}

// remove stops counting c. It may be called more than once.
func (p *places) remove(c *conn) {
	if !p.countOut(c) {
		return
	}
	if c.holder != nil {
		p.quota.Give(c.holder)
		return
	}
	asked := c.guest.Leave()
	if !asked { // handle counts the others
		c.engine.counters.refused[refusedFull].Add(1)
	}
}

func (p *places) countOut(c *conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.left {
		return false
	}
	c.left = true
	p.open--
	if c.holder == nil {
		p.guests--
	}
	if p.open == 0 && p.emptied != nil {
		close(p.emptied)
		p.emptied = nil
	}
	return true
}

// empty returns a channel that is closed when there are no connections.
func (p *places) empty() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := make(chan struct{})
	if p.open == 0 {
		close(c)
	} else {
		p.emptied = c
	}
	return c
}

// count returns how many connections there are.
func (p *places) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.open
}

package netloop

import (
	"errors"
	"net/http"

	"freshet/relay/clients"
	"freshet/relay/internal/clientnet"
	"freshet/relay/internal/overload"
	"freshet/relay/internal/reserve"
)

// The details of a refused connection's response.
const (
	connectionsDetail = "the relay has as many connections as limits.connections allows"
	filesDetail       = "the relay has as many connections as its limit of open files allows"
	addressDetail     = "this address has as many connections as limits.address_share allows"
)

var errEvicted = errors.New("netloop: the connection has lost its place in the reserve")

// fullDetail names the limit that a full engine has reached.
func (p *places) fullDetail() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lacksFiles() {
		return filesDetail
	}
	return connectionsDetail
}

// lacksFiles reports whether another connection would exceed the limit of open files. p.mu is held.
func (p *places) lacksFiles() bool {
	usesAllFiles := p.reserve != nil && p.open-p.guests >= p.reserve.Descriptors
	return usesAllFiles || p.lacksDescriptors.Load()
}

// takePlace counts c among Options.Places. Its error is that of clients.Quota.Take. p.mu is held.
func (p *places) takePlace(c *conn) error {
	if p.lacksFiles() {
		return clients.ErrFull
	}
	place, err := p.quota.Take(p.client(c))
	c.holder = place
	if err == clients.ErrShare && p.reserve != nil && p.quota.Taken() >= p.quota.Most() {
		return clients.ErrFull // a publisher may share its address with viewers
	}
	return err
}

// enterReserve admits c although the engine is full, and reports whether it did. evict must not block,
// and is called if c loses its place.
func (p *places) enterReserve(c *conn, evict func()) bool {
	if p.reserve == nil {
		return false
	}
	c.guest = p.reserve.Enter(clientnet.Of(p.client(c)), evict)
	if c.guest == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open++
	p.guests++
	return true
}

// promote moves a guest to an ordinary place if one has become free, and reports whether it has one.
func (p *places) promote(c *conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.holder == nil && !c.left && p.takePlace(c) == nil {
		p.guests--
		c.guest.Leave()
	}
	return c.holder != nil
}

// handle answers a request of any protocol.
func (c *conn) handle(w http.ResponseWriter, r *http.Request) {
	e := c.engine
	if c.guest == nil || e.places.promote(c) {
		e.Handler.ServeHTTP(w, r)
		return
	}
	role := c.guest.Asked(e.Reserve.RoleOf(r))
	if role < reserve.Mirror {
		c.closeAfterResponse(w, r)
	}
	if role == reserve.Viewer {
		e.counters.refused[refusedFull].Add(1)
		overload.Respond(w, r, e.CORS, e.places.fullDetail())
		return
	}
	e.Handler.ServeHTTP(w, r)
}

func (c *conn) closeAfterResponse(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor == 1 {
		w.Header().Set("Connection", "close")
	} else {
		c.loop.push((*dismissed)(c))
	}
}

// dismissed is the task that has an HTTP/2 connection end after its responses.
type dismissed conn

func (d *dismissed) run(*loop) { (*conn)(d).goAway() }

// evicted is the task that closes a guest's connection at once.
type evicted conn

func (e *evicted) run(*loop) { (*conn)(e).abort(errEvicted) }

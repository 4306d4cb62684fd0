// Package reserve keeps a few connections beyond a relay's limit, for publishers, mirrors and health
// checks.
//
// Nobody knows who has connected until the request arrives. So every connection that finds the relay
// full enters the reserve as a stranger, for two seconds. A credential lets it stay:
//
//	Enter ─▶ stranger ── Asked ──▶ publisher or mirror: stays until Leave
//	            │                  anybody else: gets its response, and is closed
//	            └── silent, or displaced by a newcomer: closed
//
// Refused viewers retry, and can be thousands of times as many as the places. So the reserve ranks
// addresses. One that has published displaces all others, and one that was turned away displaces none.
// Those of mirrors and health checks come second.
package reserve

import (
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"freshet/relay/internal/admission"
)

const (
	// Places is how many connections the reserve holds.
	Places = 96
	// PerAddress is how many of them one address may have, apart from publishers' connections.
	PerAddress = 8

	// Credentials can keep only some of the places, so that health checks always find one. Mirrors
	// get fewer, because a viewer's token can pass for a mirror's.
	maxKept    = 64
	maxMirrors = 32
	// Anybody can make a health check, so only this many strangers get the rank that it brings.
	maxRecurring = 16

	// RequestTimeout is the time from accepting a connection to its first request.
	RequestTimeout = 2 * time.Second
	// responseTimeout is the time from there until a stranger's connection is closed by force.
	responseTimeout = time.Second
)

// A Role is what a request entitles its connection to.
type Role uint8

const (
	Viewer    Role = iota // a refusal
	Visitor               // one short response, as for a health check
	Mirror                // it stays
	Publisher             // it stays
)

// A Reserve is safe for concurrent use. Its exported fields must not change once it is in use.
type Reserve struct {
	// RoleOf judges a request. It must not block.
	RoleOf func(*http.Request) Role
	// Descriptors is how many other TCP connections the limit of open files allows.
	Descriptors int

	admission.Known

	mu     sync.Mutex
	guests []*Guest // oldest first
}

// A Guest is a connection in the reserve. Its fields are guarded by Reserve.mu.
type Guest struct {
	reserve *Reserve
	client  netip.Prefix // zero = a proxy
	rank    admission.Rank
	role    Role // the highest that it may keep; Viewer = it is a stranger
	asked   bool
	evicted bool
	close   func()
	timer   *time.Timer
}

// Addresses returns the ranks of addresses; nil if r is nil.
func (r *Reserve) Addresses() *admission.Known {
	if r == nil {
		return nil
	}
	return &r.Known
}

// rankOf returns the rank of a client's next connection, which decides whom it displaces. r.mu is held.
func (r *Reserve) rankOf(client netip.Prefix) admission.Rank {
	isRecurringStranger := func(g *Guest) bool { return g.rank == admission.Recurs && g.role == Viewer }
	rank := r.RankOf(client)
	if rank == admission.Recurs && r.count(isRecurringStranger) >= maxRecurring {
		return r.RankAsViewer(client)
	}
	return rank
}

// Enter returns a place for a connection, or nil. The zero client is a proxy, which has no limit of
// its own. close must not block, and is called if the connection loses its place.
func (r *Reserve) Enter(client netip.Prefix, close func()) *Guest {
	r.mu.Lock()
	defer r.mu.Unlock()
	g := &Guest{reserve: r, client: client, rank: r.rankOf(client), close: close}
	if r.hasItsShare(client) {
		return nil
	}
	if len(r.guests) >= Places {
		if g.rank == admission.WasTurnedAway || !r.displace(g.rank) {
			return nil
		}
	}
	r.guests = append(r.guests, g)
	g.timer = time.AfterFunc(RequestTimeout, g.expire)
	return g
}

// hasItsShare reports whether a client may have no further place. r.mu is held.
func (r *Reserve) hasItsShare(client netip.Prefix) bool {
	isOwn := func(g *Guest) bool { return g.client == client && g.role != Publisher }
	return client.IsValid() && r.count(isOwn) >= PerAddress
}

func (r *Reserve) count(matches func(*Guest) bool) (n int) {
	for _, g := range r.guests {
		if matches(g) {
			n++
		}
	}
	return n
}

// displace evicts the oldest stranger of the lowest rank, unless that is above limit. r.mu is held.
func (r *Reserve) displace(limit admission.Rank) bool {
	var lowest *Guest
	for _, g := range r.guests {
		if g.role == Viewer && (lowest == nil || g.rank < lowest.rank) {
			lowest = g
		}
	}
	if lowest == nil || lowest.rank > limit {
		return false
	}
	lowest.evict()
	return true
}

// FreeDescriptor closes a stranger's connection, and reports whether there was one.
func (r *Reserve) FreeDescriptor() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.displace(admission.Unknown)
}

func (g *Guest) expire() {
	g.reserve.mu.Lock()
	defer g.reserve.mu.Unlock()
	if g.role == Viewer && slices.Contains(g.reserve.guests, g) {
		g.evict()
	}
}

// evict closes the connection. Reserve.mu is held, as for remove.
func (g *Guest) evict() {
	if !g.asked {
		g.reserve.NoteTurnedAway(g.client)
	}
	g.evicted = true
	g.remove()
	g.close()
}

func (g *Guest) remove() {
	g.timer.Stop()
	g.reserve.guests = slices.DeleteFunc(g.reserve.guests, func(other *Guest) bool { return other == g })
}

// Leave frees the place, and reports whether the connection has made a request. It may be called
// more than once.
func (g *Guest) Leave() (asked bool) {
	g.reserve.mu.Lock()
	defer g.reserve.mu.Unlock()
	g.remove()
	return g.asked
}

// SetClose replaces the function that closes the connection, and calls it if that is overdue.
func (g *Guest) SetClose(close func()) {
	g.reserve.mu.Lock()
	defer g.reserve.mu.Unlock()
	g.close = close
	if g.evicted {
		close()
	}
}

// Identify counts a proxy's connection for the client that the proxy has named. It returns false
// if that client has its share.
func (g *Guest) Identify(client netip.Prefix) bool {
	r := g.reserve
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.hasItsShare(client) {
		return false
	}
	g.client, g.rank = client, r.rankOf(client)
	return true
}

// Asked notes a request, and returns the role that it is granted, which can be less than it claims.
// Unless that is Mirror or Publisher, the caller closes the connection after the response.
func (g *Guest) Asked(claimed Role) Role {
	r := g.reserve
	r.mu.Lock()
	defer r.mu.Unlock()
	if g.evicted {
		return Viewer
	}
	if !g.asked {
		g.asked = true
		g.timer.Reset(responseTimeout)
	}
	switch {
	case claimed == Viewer:
		r.NoteTurnedAway(g.client)
		return Viewer
	case claimed == Visitor || claimed <= g.role:
		return claimed
	}
	isKept := func(other *Guest) bool { return other != g && other.role != Viewer }
	isMirror := func(other *Guest) bool { return other.role == Mirror }
	isFull := r.count(isKept) >= maxKept
	switch {
	case claimed == Mirror && (isFull || r.count(isMirror) >= maxMirrors):
		return Viewer
	case isFull:
		return Visitor
	}
	g.role = claimed
	return claimed
}

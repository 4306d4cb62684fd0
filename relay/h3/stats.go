package h3

import "sync/atomic"

// counters are the server's counts. Any goroutine may change them.
type counters struct {
	opened      atomic.Uint64
	streams     atomic.Int64
	detached    atomic.Int64
	silent      atomic.Int64
	detachments atomic.Uint64
	stalled     atomic.Uint64
	early       atomic.Uint64
	retries     atomic.Uint64
	abandoned   atomic.Uint64 // waiters that timed out
	refused     [refusals]atomic.Uint64
}

// Stats are the counts of a server.
type Stats struct {
	Connections int   // open, handshakes included
	Handshakes  int   // in progress
	Streams     int64 // of subscribers, WebSockets included
	Detached    int64 // of these, behind, and written by a goroutine each
	Silent      int64 // connections whose clients were not heard of lately
	Requests    int64 // in their handlers

	Opened      uint64 // connections that were served
	Detachments uint64 // how often a stream was detached
	Stalled     uint64 // streams closed because the client took nothing
	Early       uint64 // requests answered with 425
	Retries     uint64 // clients that had to prove their address first

	// Refusals, by the limit.
	RefusedFull, RefusedAddress, RefusedHandshakes, RefusedLeaving, RefusedRequests, RefusedDepartures uint64
}

// Stats returns the current counts.
func (s *Server) Stats() Stats {
	s.setup()
	c := &s.stats
	s.places.mu.Lock()
	connections := s.places.count
	s.places.mu.Unlock()
	return Stats{
		Connections:       connections,
		Handshakes:        s.gate.Counts().All,
		Streams:           c.streams.Load(),
		Detached:          c.detached.Load(),
		Silent:            c.silent.Load(),
		Requests:          int64(s.requests.Taken()),
		Opened:            c.opened.Load(),
		Detachments:       c.detachments.Load(),
		Stalled:           c.stalled.Load(),
		Early:             c.early.Load(),
		Retries:           c.retries.Load(),
		RefusedFull:       c.refused[refusedFull].Load(),
		RefusedAddress:    c.refused[refusedAddress].Load(),
		RefusedHandshakes: c.refused[refusedHandshakes].Load(),
		RefusedLeaving:    c.refused[refusedLeaving].Load(),
		RefusedRequests:   c.refused[refusedRequests].Load(),
		RefusedDepartures: c.refused[refusedDepartures].Load(),
	}
}

// Arrivals returns how many connections wait for their key exchange, and how many have timed out while they did.
func (s *Server) Arrivals() (waiting int, abandoned uint64) {
	s.setup()
	return s.gate.Counts().Waiting, s.stats.abandoned.Load()
}

package netloop

import (
	"sync"
	"sync/atomic"

	"freshet/relay/clients"
)

// Stats are the counts of an engine. Different fields may be of slightly different times.
type Stats struct {
	// Now.
	Connections int // open, handshakes included
	Handshakes  int // on their way to their first request
	Requests    int // of HTTP/2, in their handlers

	// Since the start.
	Accepted         uint64
	FailedHandshakes uint64
	Refused          Refused
	LoopStats        // of all loops
}

// Refused counts the connections and requests that were refused, by the limit.
type Refused struct {
	Connections uint64 // Engine.Places
	Address     uint64 // the same, of one client
	Handshakes  uint64 // Engine.Handshakes
	Descriptors uint64 // times that the process had no descriptor for a connection
	Requests    uint64 // Engine.Requests
}

// LoopStats are the counts of a loop.
type LoopStats struct {
	Subscribers int // streams that were taken over, now

	Read           uint64 // bytes, as on the wire
	Written        uint64 // bytes, as on the wire
	Writes         uint64 // to sockets
	Frames         uint64 // pieces of bodies sent
	Heartbeats     uint64
	Stalled        uint64 // streams and connections closed because they took nothing
	ProtocolErrors uint64 // connections closed because of what the client sent
}

// Stats returns the current counts.
func (e *Engine) Stats() Stats {
	e.setup()
	s := Stats{
		Requests:         e.requests.Taken(),
		Accepted:         e.counters.accepted.Load(),
		FailedHandshakes: e.counters.failedHandshakes.Load(),
		Refused: Refused{
			Connections: e.counters.refused[refusedFull].Load(),
			Address:     e.counters.refused[refusedAddress].Load(),
			Handshakes:  e.counters.refused[refusedHandshakes].Load(),
			Descriptors: e.counters.refused[refusedDescriptor].Load(),
			Requests:    e.counters.refusedRequests.Load(),
		},
	}
	s.Connections, s.Handshakes = e.places.count(), e.gate.Counts().Handshakes
	for _, l := range e.loops {
		one := l.published.load()
		s.Subscribers += one.Subscribers
		s.Read += one.Read
		s.Written += one.Written
		s.Writes += one.Writes
		s.Frames += one.Frames
		s.Heartbeats += one.Heartbeats
		s.Stalled += one.Stalled
		s.ProtocolErrors += one.ProtocolErrors
	}
	return s
}

// Arrivals returns how many connections wait for their key exchange, and how many have left or timed out while they did.
func (e *Engine) Arrivals() (waiting int, abandoned uint64) {
	e.setup()
	return e.gate.Counts().Waiting, e.counters.abandoned.Load()
}

// counters are the counts that belong to no loop.
type counters struct {
	accepted         atomic.Uint64
	failedHandshakes atomic.Uint64
	refused          [refusals]atomic.Uint64
	abandoned        atomic.Uint64 // waiters that left, or timed out
	refusedRequests  atomic.Uint64
}

// A published has the counts of a loop for other goroutines. The loop stores them once a turn.
type published struct {
	mu    sync.Mutex
	stats LoopStats
}

func (p *published) store(s *LoopStats) {
	p.mu.Lock()
	p.stats = *s
	p.mu.Unlock()
}

func (p *published) load() LoopStats {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stats
}

// refuseRequest counts a request that was refused because of a Quota's error.
func (c *counters) refuseRequest(err error) {
	if err == clients.ErrShare {
		c.refused[refusedAddress].Add(1)
	} else {
		c.refusedRequests.Add(1)
	}
}

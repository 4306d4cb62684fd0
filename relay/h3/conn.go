package h3

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"

	"freshet/relay/clients"
	"freshet/relay/internal/admission"
	"freshet/relay/internal/fanout"
)

// A conn is one QUIC connection, from its first packet on.
type conn struct {
	// Static after open.
	server *Server
	loop   *loop
	quic   *quic.Conn

	arrival arrival

	busy   atomic.Int32 // running handlers, and streams in the loop
	empty  atomic.Int64 // when busy became 0, in nanoseconds since server.start
	behind atomic.Int32 // detached streams

	// entered is closed when http3 knows the connection, or never will.
	entered   chan struct{}
	enterOnce sync.Once

	// Guarded by server.places.mu.
	holder     *clients.Holder // of its place among the connections
	identified bool            // its handshake has ended
	gone       bool

	// Owned by the loop.
	groups     fanout.Groups[*stream]
	marked     *stream       // streams to be asked, the first of a list
	lastMarked *stream       // of that list
	dirtier    *conn         // the next in loop.dirty
	queued     bool          // in loop.dirty, loop.silent or loop.gathering
	wroteAt    time.Duration // when the loop last gave data to quic-go, since server.start
	silence    silence

	departures departures
}

// connKey is the key of the *conn in a context.
type connKey struct{}

// open serves a connection. Its handshake may still go on.
func (s *Server) open(q *quic.Conn) {
	c := q.Context().Value(connKey{}).(*conn)
	c.quic = q
	c.loop = s.pick()
	c.empty.Store(int64(time.Since(s.start)))
	if !s.places.opened(c) {
		c.close(http3.ErrCodeNoError, "shutting down")
		return
	}
	c.loop.conns.Add(1)
	s.serving.Go(func() {
		defer c.loop.conns.Add(-1)
		defer c.enter()
		if !q.ConnectionState().Used0RTT {
			if !c.waitForHandshake() {
				return
			}
		} else {
			s.serving.Go(func() { c.waitForHandshake() })
		}
		// It returns when the connection has been closed and all handlers have returned.
		_ = s.http3.ServeQUICConn(q)
		if q.Context().Err() == nil { // the server is shutting down
			c.close(http3.ErrCodeNoError, "shutting down")
		}
	})
}

// pick returns the loop with the fewest connections.
func (s *Server) pick() *loop {
	return slices.MinFunc(s.loops, func(a, b *loop) int { return cmp.Compare(a.conns.Load(), b.conns.Load()) })
}

// waitForHandshake waits for the end of the handshake, and reports whether the connection may stay. Only then the client's address is
// certain.
func (c *conn) waitForHandshake() bool {
	select {
	case <-c.quic.HandshakeComplete():
	case <-c.quic.Context().Done():
		c.close(http3.ErrCodeExcessiveLoad, evictedReason) // if it was evicted
		return false
	}
	if c.server.gate.Leave(&c.arrival.ticket) == admission.Outside {
		c.close(http3.ErrCodeExcessiveLoad, evictedReason)
		return false
	}
	if !c.server.places.identify(c) {
		c.close(http3.ErrCodeExcessiveLoad, "too many connections from this address")
		return false
	}
	return true
}

func (c *conn) close(code http3.ErrCode, why string) {
	_ = c.quic.CloseWithError(quic.ApplicationErrorCode(code), why)
}

// closeSoon closes the connection once what was sent has arrived, if nothing is open on it then.
func (c *conn) closeSoon() {
	time.AfterFunc(c.patience(), func() {
		if c.busy.Load() == 0 {
			c.close(http3.ErrCodeNoError, "come back on another connection")
		}
	})
}

// patience is how long it takes until the client has read what was sent. quic-go does not tell, so leave it the time to send it twice, and
// half a second at least: a busy client reads late, and loses what it has not read when the connection is closed.
func (c *conn) patience() time.Duration {
	return min(max(time.Second/2, 4*c.quic.ConnectionStats().SmoothedRTT), time.Second)
}

// enterHTTP is called by http3 when it has counted the connection.
func enterHTTP(ctx context.Context, _ *quic.Conn) context.Context {
	ctx.Value(connKey{}).(*conn).enter()
	return ctx
}

func (c *conn) enter() { c.enterOnce.Do(func() { close(c.entered) }) }

// doneBusy undoes busy.Add(1).
func (c *conn) doneBusy() {
	if c.busy.Add(-1) == 0 {
		c.empty.Store(int64(time.Since(c.server.start)))
	}
}

// freeAfter is how long a stream must have lasted so that the client can end it without paying (Server.Departures). A client that waits for
// so long cannot end many, since the number of open streams is limited.
const freeAfter = 10 * time.Second

// endedEarly is called when the client has ended a stream before freeAfter. Proxies do not pay, or one client could have the connection of
// all others closed.
func (c *conn) endedEarly() {
	if c.server.Proxies.Has(clients.AddrOf(c.quic.RemoteAddr())) {
		return
	}
	if c.quic.Context().Err() == nil && !c.departures.allow(time.Since(c.server.start), c.server.Departures) {
		c.server.stats.refused[refusedDepartures].Add(1)
		c.close(http3.ErrCodeExcessiveLoad, "too many streams ended early")
	}
}

// departures is a token bucket of the streams that the client may end early.
type departures struct {
	mu    sync.Mutex
	taken float64
	at    time.Duration
}

func (d *departures) allow(now time.Duration, most int) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.taken = max(0, d.taken-(now-d.at).Seconds()*float64(most)/10)
	d.at = now
	d.taken++
	return d.taken <= float64(most)
}

// sweep closes unused connections until ctx ends.
func (s *Server) sweep(ctx context.Context) {
	for {
		every := s.Idle / 4
		draining := s.places.isDraining()
		if draining {
			every = 50 * time.Millisecond
		}
		select {
		case <-time.After(every):
		case <-s.places.drainBegins():
		case <-ctx.Done():
			return
		}
		s.sweepOnce(draining)
	}
}

func (s *Server) sweepOnce(draining bool) {
	now := time.Since(s.start)
	for _, c := range s.places.open() {
		if c.busy.Load() > 0 {
			continue
		}
		patience := s.Idle
		if draining {
			patience = c.patience()
		} else if s.Proxies.Has(clients.AddrOf(c.quic.RemoteAddr())) {
			patience = max(patience, s.ProxyIdle)
		}
		if now-time.Duration(c.empty.Load()) >= patience {
			c.close(http3.ErrCodeNoError, "idle")
		}
	}
}

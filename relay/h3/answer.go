package h3

import (
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go/http3"

	"freshet/relay/clients"
	"freshet/relay/internal/cachecontrol"
	"freshet/relay/internal/overload"
	"freshet/relay/push"
)

// serveHTTP answers one request.
func (s *Server) serveHTTP(w http.ResponseWriter, r *http.Request) {
	c := r.Context().Value(connKey{}).(*conn)
	a := &answer{ResponseWriter: w, control: http.NewResponseController(w), stall: s.Stall}
	defer a.extend() // for the rest, which http3 writes
	c.busy.Add(1)
	defer c.doneBusy()
	place, err := s.awaitPlace(c, r)
	if err != nil && err == r.Context().Err() {
		c.endedEarly()
		return
	}
	if err != nil {
		if err == clients.ErrShare {
			s.stats.refused[refusedAddress].Add(1)
		} else {
			s.stats.refused[refusedRequests].Add(1)
		}
		overload.Respond(a, r, s.CORS, "too many requests at once")
		return
	}
	a.leave = sync.OnceFunc(func() { s.requests.Leave(place) })
	defer a.leave()
	if r.Method == http.MethodConnect { // it waits, since a WebSocket client need not retry after 425
		select {
		case <-c.quic.HandshakeComplete():
		case <-r.Context().Done():
		}
	}
	// Before the end of the handshake an attacker may have repeated the request (RFC 8470 5.2), so it must not change anything.
	select {
	case <-c.quic.HandshakeComplete():
	default:
		if r.Method != http.MethodGet && r.Method != http.MethodHead && r.Method != http.MethodOptions {
			s.stats.early.Add(1)
			if s.CORS != nil {
				s.CORS.ServeHTTP(w, r)
			}
			cachecontrol.Forbid(w.Header())
			w.WriteHeader(http.StatusTooEarly)
			return
		}
	}
	if r.Method == http.MethodConnect {
		a.tunnels = &s.stats.streams
		defer a.endTunnel()
	}
	s.Handler.ServeHTTP(a, r)
	if r.Context().Err() != nil && !a.taken {
		c.endedEarly()
	}
}

// requestBytes is about the memory of a request that waits for its handler, without its header: mostly a goroutine and a stream.
const requestBytes = 8 << 10

// awaitPlace waits for a place among Server.Requests. The error is that of clients.Queue.Enter, or of the request's context.
func (s *Server) awaitPlace(c *conn, r *http.Request) (*clients.Holder, error) {
	size := requestBytes + 2*len(r.RequestURI)
	for name, values := range r.Header {
		for _, value := range values {
			size += len(name) + len(value) + 64
		}
	}
	admitted := make(chan *clients.Holder, 1)
	waiter, err := s.requests.Enter(s.places.client(c.quic.RemoteAddr()), size, func(place *clients.Holder) { admitted <- place })
	if err != nil {
		return nil, err
	}
	if waiter != nil {
		select {
		case place := <-admitted:
			return place, nil
		case <-r.Context().Done():
			if s.requests.Cancel(waiter) {
				return nil, r.Context().Err()
			}
		}
	}
	return <-admitted, nil
}

// Postpone lets the answer to r wait; see push.Engine. The request takes no place among Server.Requests any more.
func (s *Server) Postpone(w http.ResponseWriter, _ *http.Request) (resume func(answer func()), wait func()) {
	if a, ok := push.Unwrap[*answer](w); ok {
		a.leave()
	}
	return push.WaitInHandler()
}

// An answer sets a deadline of Options.Stall for each write of a handler, unless the handler sets its own.
type answer struct {
	http.ResponseWriter
	control *http.ResponseController
	stall   time.Duration
	own     bool   // the handler sets deadlines
	taken   bool   // over, by Take
	leave   func() // gives back the place among Server.Requests

	// A WebSocket stays in its handler, so no loop counts it as a subscriber.
	tunnels  *atomic.Int64 // the gauge to raise when it is accepted; nil unless the method is CONNECT
	isTunnel bool          // it was accepted, and is counted
}

func (a *answer) endTunnel() {
	if a.isTunnel {
		a.tunnels.Add(-1)
	}
}

func (a *answer) extend() {
	if !a.own && !a.taken {
		_ = a.control.SetWriteDeadline(time.Now().Add(a.stall))
	}
}

func (a *answer) WriteHeader(status int) {
	a.extend()
	acceptsTunnel := a.tunnels != nil && status == http.StatusOK
	if acceptsTunnel && !a.isTunnel {
		a.isTunnel = true
		a.tunnels.Add(1)
	}
	a.ResponseWriter.WriteHeader(status)
}

func (a *answer) Write(p []byte) (int, error) {
	a.extend()
	return a.ResponseWriter.Write(p)
}

func (a *answer) Flush() { _ = a.FlushError() }

func (a *answer) FlushError() error {
	a.extend()
	return a.control.Flush()
}

func (a *answer) SetWriteDeadline(t time.Time) error {
	a.own = true
	return a.control.SetWriteDeadline(t)
}

// HTTPStream makes answer an http3.HTTPStreamer.
func (a *answer) HTTPStream() *http3.Stream {
	a.extend()
	a.taken = true
	return a.ResponseWriter.(http3.HTTPStreamer).HTTPStream()
}

// Unwrap is for http.ResponseController.
func (a *answer) Unwrap() http.ResponseWriter { return a.ResponseWriter }

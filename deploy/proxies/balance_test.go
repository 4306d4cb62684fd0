package proxies

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"freshet/cmd/freshet/child"
)

// A relay that refuses requests holds no connections, which must not attract more. A full one passes
// its health check, and nginx checks none.
func TestRefusingRelayGetsOnlyItsTurns(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"nginx", "HAProxy"} {
		t.Run(name, func(t *testing.T) {
			if served := startTrio(t, balancers[name]).connect(30); served != 20 {
				t.Errorf("%d of 30 viewers were served, want two in three", served)
			}
		})
	}
}

// A restarted relay must catch up, or a rollout overfills the one that was restarted first.
func TestEmptyRelayGetsMoreRequestsButNotAll(t *testing.T) {
	t.Parallel()
	relays := startTrio(t, balancers["Caddy"])
	for served, rounds := 0, 0; served < 500; rounds++ {
		if rounds == 30 {
			t.Fatalf("%d of 3,000 viewers were served beside a relay that refuses them", served)
		}
		served += relays.connect(100)
	}
	relays.hasRoom.Store(true)
	relays.connect(400)
	if taken := relays.taken.Load(); taken < 150 { // round-robin gives it 134
		t.Errorf("the empty relay got %d of 400 viewers", taken)
	}
}

// A trio is three mock relays behind a proxy. The second refuses viewers until it has room.
type trio struct {
	t       *testing.T
	url     string
	hasRoom atomic.Bool
	taken   atomic.Int32 // viewers, by the second
}

func startTrio(t *testing.T, start balancer) *trio {
	relays := &trio{t: t}
	serve := func(handler http.HandlerFunc) string {
		server := httptest.NewServer(handler)
		t.Cleanup(server.Close)
		return server.Listener.Addr().String()
	}
	stream := func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		w.Header().Set("X-Accel-Buffering", "no")
		_, _ = io.WriteString(w, ":\n\n")
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}
	second := func(w http.ResponseWriter, r *http.Request) {
		if !relays.hasRoom.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		relays.taken.Add(1)
		stream(w, r)
	}
	ready := serve(func(http.ResponseWriter, *http.Request) {})
	free, err := child.FreeAddresses(1)
	if err != nil {
		t.Fatal(err)
	}
	relays.url = start(t, free[0], []string{serve(stream), serve(second), serve(stream)}, []string{ready, ready, ready})
	return relays
}

// connect returns how many new viewers get a stream. They stay until the test ends.
func (r *trio) connect(viewers int) (served int) {
	browser := client("127.0.0.1")
	for range viewers {
		response, err := browser.Get(r.url + "/events/scores")
		if err != nil {
			r.t.Fatal(err)
		}
		if response.StatusCode != http.StatusOK {
			response.Body.Close()
			continue
		}
		served++
		r.t.Cleanup(func() { response.Body.Close() })
	}
	return served
}

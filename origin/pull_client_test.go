package origin

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// The attempt after a failure leaves the connection, on which another topic's stream goes on.
func TestAttemptAfterAFailureHasANewConnection(t *testing.T) {
	for _, http2 := range []bool{false, true} {
		t.Run(fmt.Sprint("HTTP/2 ", http2), func(t *testing.T) {
			peers, opened, next := make(chan string, 1000), make(chan struct{}, 10), make(chan struct{})
			var failures sync.Once
			server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Content-Type", "text/event-stream")
				if (r.ProtoMajor == 2) != http2 {
					t.Errorf("a request came over %s", r.Proto)
				}
				if r.URL.Path == "/failing" {
					peers <- r.RemoteAddr
					failures.Do(func() { http.Error(w, "no healthy upstream", http.StatusServiceUnavailable) })
					return
				}
				w.(http.Flusher).Flush()
				select {
				case <-next:
					fmt.Fprint(w, "data: still here\n\n")
					w.(http.Flusher).Flush()
				case <-r.Context().Done():
				}
				<-r.Context().Done()
			}))
			server.EnableHTTP2 = http2
			server.StartTLS()
			defer server.Close()

			ctx, stop := context.WithCancel(t.Context())
			var following sync.WaitGroup
			defer following.Wait()
			defer stop()
			arrived := make(arrivals, 10)
			secure := &tls.Config{RootCAs: server.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs}
			s := &Source{Template: server.URL + "/{topic}", TLS: secure, Sink: arrived, Retry: 10 * time.Millisecond}
			following.Go(func() { s.Follow(ctx, "steady", Place{}, false, func() { opened <- struct{}{} }) })
			<-opened
			failing, leave := context.WithCancel(ctx)
			following.Go(func() { s.Follow(failing, "failing", Place{}, false, func() {}) })
			if first, second := <-peers, <-peers; first == second {
				t.Errorf("both attempts came from %s", first)
			}
			leave()
			close(next)
			arrived.Want(t, "still here")
			if len(opened) > 0 {
				t.Error("the other stream was opened again")
			}
		})
	}
}

// A failingProtocol is a handler for RegisterProtocol that counts its requests.
type failingProtocol struct{ requests atomic.Int64 }

func (p *failingProtocol) RoundTrip(*http.Request) (*http.Response, error) {
	p.requests.Add(1)
	return nil, errors.New("connection refused")
}

func TestCallersTransportKeepsItsProtocolsAfterAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		protocol := new(failingProtocol)
		transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
			t.Error("an attempt has bypassed the registered protocol")
			return nil, errors.New("no network")
		}}
		transport.RegisterProtocol("http", protocol)
		s := &Source{URLs: []string{"http://origin.test/"}, Topic: "t", Sink: make(arrivals), Client: &http.Client{Transport: transport}}
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		if err := s.Run(ctx, Place{}); err != nil {
			t.Fatal(err)
		}
		if got := protocol.requests.Load(); got < 2 {
			t.Errorf("the protocol got %d requests, want one for each attempt", got)
		}
	})
}

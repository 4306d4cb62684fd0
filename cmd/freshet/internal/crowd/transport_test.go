//go:build linux

package crowd

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// Each request needs CONTINUATION frames, and each response is larger than the windows.
func TestTransportAgainstNetHTTP(t *testing.T) {
	token, body := strings.Repeat("X", 2*frameBytes), make([]byte, receiveWindow+1<<20)
	for protocol, want := range map[string]string{"": "HTTP/2.0", "h1": "HTTP/1.1", "h2": "HTTP/2.0", "h2c": "HTTP/2.0"} {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(http.StatusEarlyHints)
			if r.Header.Get("Authorization") == "Bearer "+token {
				w.Header().Set("Protocol", r.Proto)
				_, _ = w.Write(body)
			}
		}))
		if protocol == "h2c" {
			server.Config.Protocols = new(http.Protocols)
			server.Config.Protocols.SetUnencryptedHTTP2(true)
			server.Start()
		} else {
			server.EnableHTTP2 = true
			server.StartTLS()
		}
		defer server.Close()
		r, err := Crowd{URLs: []string{server.URL}, Protocol: protocol, Insecure: true, Token: token}.newRun(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		at := r.relays.all()[0]
		transport, release, err := r.connect(t.Context(), at, 0, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer release()
		for range 2 {
			ctx, cancel := context.WithCancel(t.Context())
			request, _ := r.newRequest(ctx, at, nil)
			response, err := transport.RoundTrip(request)
			if err != nil {
				t.Fatalf("%q: %v", protocol, err)
			}
			n, err := io.Copy(io.Discard, response.Body)
			if got := response.Header.Get("Protocol"); got != want || int(n) != len(body) || err != nil {
				t.Errorf("%q: %d bytes over %q, %v; want %d over %s", protocol, n, got, err, len(body), want)
			}
			response.Body.Close()
			cancel()
		}
	}
}

func FuzzHTTP2Conn(f *testing.F) {
	f.Add([]byte("\x00\x00\x01\x01\x04\x00\x00\x00\x01\x88\x00\x00\x02\x00\x01\x00\x00\x00\x01hi"))
	f.Fuzz(func(t *testing.T, frames []byte) {
		c := newHTTP2Conn(struct {
			io.Reader
			io.Writer
		}{bytes.NewReader(frames), io.Discard})
		response, err := c.send(httptest.NewRequest(http.MethodGet, "https://a/", nil))
		if err != nil {
			return
		}
		if body, _ := io.ReadAll(response.Body); len(body) >= len(frames) {
			t.Errorf("a body of %d bytes from %d", len(body), len(frames))
		}
	})
}

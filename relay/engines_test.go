package relay

import (
	"net"
	"net/http"
	"strings"
	"testing"
)

const pageOrigin = "https://page.example"

// wantShared sends a request from a page of pageOrigin, and checks that it may read the response.
func wantShared(t *testing.T, p protocol, method string, status int, header ...string) {
	t.Helper()
	req, _ := http.NewRequestWithContext(t.Context(), method, p.url+"/events/a", nil)
	req.Header.Set("Origin", pageOrigin)
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	res, err := p.client.Do(req)
	if err != nil {
		t.Fatalf("%s over %s: %v", method, p.name, err)
	}
	res.Body.Close()
	if res.StatusCode != status || res.Header.Get("Access-Control-Allow-Origin") != pageOrigin ||
		res.Header.Get("Access-Control-Allow-Credentials") != "true" {
		t.Errorf("%s over %s: %s %v, want %d with CORS headers", method, p.name, res.Status, res.Header, status)
	}
}

func TestRefusedConnectionHasCORSHeaders(t *testing.T) {
	s := serveRelay(t, Config{Origins: []string{pageOrigin}, Limits: Limits{Connections: 1, AddressShare: 1}})
	first, err := net.Dial("tcp", s.plain)
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	http1 := s.protocols(t)[0]
	wantShared(t, http1, "GET", 200, "Accept", "text/event-stream")
	wantShared(t, http1, "GET", 503)
	wantShared(t, http1, "POST", 503, "Accept", "application/json, text/event-stream")
	wantShared(t, http1, "OPTIONS", 204, "Access-Control-Request-Method", "GET")
}

func TestBearerTokenMayFillTheHeader(t *testing.T) {
	for _, limit := range []int{16 << 10, 128 << 10} {
		s := serveRelay(t, Config{Origins: []string{pageOrigin}, Limits: Limits{HeaderBytes: limit}})
		for _, p := range s.protocols(t) {
			wantShared(t, p, "GET", 200, "Authorization", "Bearer "+strings.Repeat("X", limit-300))
			wantShared(t, p, "GET", 431, "Authorization", "Bearer "+strings.Repeat("X", limit))
		}
	}
}

package acme

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cmd/freshet/child"
	"freshet/cmd/freshet/config"
)

// handlerTransport is a CA without a network.
type handlerTransport http.HandlerFunc

func (a handlerTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	a(w, req)
	if err := req.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

// start runs a Client for relay.test, whose CA answers orders with newOrder.
func start(t *testing.T, newOrder http.HandlerFunc) (*Client, *child.Transcript) {
	log := child.NewTranscript()
	c, err := New(config.ACME{Domains: []string{"relay.test"}, Dir: t.TempDir(), URL: "https://ca.test/dir"}, slog.New(slog.NewTextHandler(log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	c.authority.transport.Proxy = nil
	c.authority.transport.DialContext = func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
	c.authority.transport.RegisterProtocol("https", handlerTransport(func(w http.ResponseWriter, req *http.Request) {
		w.Header().Set("Replay-Nonce", "nonce")
		switch req.URL.Path {
		case "/dir":
			fmt.Fprint(w, `{"newNonce": "https://ca.test/nonce", "newAccount": "https://ca.test/account", "newOrder": "https://ca.test/order"}`)
		case "/account":
			w.Header().Set("Location", "https://ca.test/account/1")
			w.WriteHeader(http.StatusCreated)
			fmt.Fprint(w, `{"status": "valid"}`)
		case "/order":
			newOrder(w, req)
		}
	}))
	go c.Run(t.Context())
	return c, log
}

func handshakeDelay(t *testing.T, c *Client) time.Duration {
	began := time.Now()
	if pair, err := c.Certificate(&tls.ClientHelloInfo{ServerName: "relay.test"}); pair != nil || err != nil {
		t.Errorf("the handshake got %v, %v", pair, err)
	}
	return time.Since(began)
}

func TestRateLimitIsLoggedAndObeyed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var orders atomic.Int32
		c, log := start(t, func(w http.ResponseWriter, _ *http.Request) {
			orders.Add(1)
			w.Header().Set("Retry-After", "7200")
			w.WriteHeader(http.StatusTooManyRequests)
			fmt.Fprint(w, `{"type": "urn:ietf:params:acme:error:rateLimited", "detail": "enough for today"}`)
		})
		if delay := handshakeDelay(t, c); delay != 0 {
			t.Errorf("a handshake waited %v", delay)
		}
		if _, line, _ := strings.Cut(log.String(), "not obtained"); !strings.Contains(line, "retry_in=2h") || !strings.Contains(line, "enough for today") {
			t.Errorf("the log has %q", log)
		}
		for want := range int32(2) {
			time.Sleep(119 * time.Minute)
			if got := orders.Load(); got != want+1 {
				t.Errorf("%d orders, want %d", got, want+1)
			}
		}
	})
}

func TestSilentCADelaysOnlyTheFirstHandshakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := start(t, func(w http.ResponseWriter, _ *http.Request) {
			<-t.Context().Done()
			w.WriteHeader(http.StatusForbidden)
		})
		for _, want := range []time.Duration{startupWait, 0} {
			if delay := handshakeDelay(t, c); delay != want {
				t.Errorf("a handshake waited %v, want %v", delay, want)
			}
		}
	})
}

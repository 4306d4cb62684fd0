package netloop

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/net/http2"

	"freshet/relay/clients"
	"freshet/relay/push"
)

// remote answers with who the client is.
var remote = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.RemoteAddr) })

var loopback = clients.Proxies{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128")}

// through makes clients whose connections begin with a header of the PROXY protocol.
func (s *site) through(protocol, header string) (*http.Client, string) {
	c, url := s.client(protocol)
	c.Transport.(*http.Transport).DialContext = func(_ context.Context, network, address string) (net.Conn, error) {
		nc, err := net.Dial(network, address)
		if err == nil {
			_, err = io.WriteString(nc, header)
		}
		return nc, err
	}
	return c, url
}

func ask(c *http.Client, url string) string {
	defer c.CloseIdleConnections()
	resp, err := c.Get(url)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

func TestProxyNamesItsClient(t *testing.T) {
	const header = "PROXY TCP4 203.0.113.9 192.0.2.1 4711 443\r\n"
	trusting := serve(t, &Engine{Options: push.Options{Handler: remote, Loops: 1, Proxies: loopback}})
	other := serve(t, &Engine{Options: push.Options{Handler: remote, Loops: 1}})
	for _, p := range protocols {
		if got := ask(trusting.through(p, header)); got != "203.0.113.9:4711" {
			t.Errorf("%s: %q", p, got)
		}
		if got := ask(trusting.client(p)); !strings.HasPrefix(got, "127.0.0.1:") {
			t.Errorf("%s without a header: %q", p, got)
		}
		if got := ask(other.through(p, header)); strings.Contains(got, "203.0.113.9") {
			t.Errorf("%s from an address that is no proxy's: %q", p, got)
		}
	}
}

// What comes through a proxy counts for its clients, and the proxy itself has no share.
func TestClientsOfAProxyShare(t *testing.T) {
	s := serve(t, &Engine{Options: push.Options{Handler: remote, Loops: 1, AddressShare: 0.1, Handshakes: 10, Proxies: loopback, Places: clients.NewQuota(20, 0.1)}})
	open := func(header string) (status int, body string) {
		nc := dial(t, s.plain)
		fmt.Fprint(nc, header, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
		resp, err := http.ReadResponse(bufio.NewReader(nc), nil)
		if err != nil {
			return 0, err.Error()
		}
		text, _ := io.ReadAll(resp.Body)
		return resp.StatusCode, string(text)
	}
	for i := range 4 {
		want, text := 200, "203.0.113.9"
		if i >= 2 {
			want, text = 503, "as limits.address_share allows"
		}
		if status, body := open("PROXY TCP4 203.0.113.9 192.0.2.1 4711 443\r\n"); status != want || !strings.Contains(body, text) {
			t.Errorf("connection %d of a client: %d %s, want %d", i+1, status, body, want)
		}
	}
	for i := range 10 {
		if status, body := open(""); status != 200 {
			t.Errorf("connection %d of the proxy: %d %s", i+1, status, body)
		}
	}
	if r := s.engine.Stats().Refused; r.Address != 2 || r.Connections != 0 {
		t.Errorf("refused %+v", r)
	}
}

// Of a client behind a proxy, too, handshakes take turns.
func TestHandshakesThroughAProxyTakeTurns(t *testing.T) {
	s := serve(t, &Engine{Options: push.Options{Handler: remote, Loops: 1, AddressShare: 0.1, Handshakes: 20, Proxies: loopback, Places: clients.NewQuota(100, 0.1)}})
	const header = "PROXY TCP4 203.0.113.9 192.0.2.1 4711 443\r\n"
	var silent []net.Conn
	for range 6 {
		nc := dial(t, s.plain)
		fmt.Fprint(nc, header)
		silent = append(silent, nc)
	}
	wait(t, "two of the six to count as handshakes", func() bool {
		counts := s.engine.gate.Counts()
		return counts.Handshakes == 2 && counts.All == 6
	})
	if got := ask(s.through("h2", strings.Replace(header, ".9", ".10", 1))); got != "203.0.113.10:4711" {
		t.Errorf("another client: %q", got)
	}
	for _, nc := range silent {
		fmt.Fprint(nc, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
	}
	for i, nc := range silent {
		if resp, err := http.ReadResponse(bufio.NewReader(nc), nil); err != nil || resp.StatusCode != 200 {
			t.Errorf("connection %d: %v %v", i, resp, err)
		}
	}
}

// Whoever has an IPv6 /48 has many networks, and may not keep the handlers busy from all of them.
func TestRequestsOfASite(t *testing.T) {
	release := make(chan struct{})
	s := serve(t, &Engine{Options: push.Options{Loops: 1, AddressShare: 0.1, Requests: 20, Proxies: loopback,
		Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-release })}})
	defer close(release)
	ask := func(network string) {
		nc := dial(t, s.plain)
		fmt.Fprintf(nc, "PROXY TCP6 %s::1 2001:db8::1 4711 443\r\n%s", network, http2.ClientPreface)
		p := &peer{t: t, Conn: nc, Framer: http2.NewFramer(nc, nc)}
		p.ok(p.WriteSettings())
		p.request(1, "GET", "/", true)
	}
	for i := range 10 {
		ask(fmt.Sprintf("2001:db8:1:%x", i))
	}
	wait(t, "all to be counted", func() bool { return s.engine.Stats().Requests+int(s.engine.Stats().Refused.Address) == 10 })
	if n := s.engine.Stats().Requests; n != 4 {
		t.Errorf("%d requests of one /48 are in their handlers, want 4 of 20", n)
	}
	ask("2001:db8:2:1")
	wait(t, "another site to be served", func() bool { return s.engine.Stats().Requests == 5 })
}

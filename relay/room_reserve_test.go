package relay

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"

	"freshet/relay/access"
	"freshet/relay/internal/replication"
	"freshet/relay/internal/reserve"
	"freshet/relay/netloop"
)

var publisherToken = []string{"Authorization", "Bearer a-publisher-token"}

func guardedConfig(connections int) Config {
	return Config{
		Limits:       Limits{Connections: connections, AddressShare: 1},
		Access:       access.Config{Publishers: publishers("a-publisher-token"), Secret: testSecret, Public: []string{"*"}},
		PublicHealth: true,
	}
}

// statusOf makes a request, and reads all of its response.
func statusOf(t *testing.T, p protocol, method, path string, header ...string) int {
	t.Helper()
	request, _ := http.NewRequestWithContext(t.Context(), method, p.url+path, strings.NewReader("1:0"))
	for i := 0; i < len(header); i += 2 {
		request.Header.Set(header[i], header[i+1])
	}
	response, err := p.client.Do(request)
	if err != nil {
		t.Fatalf("%s: %s %s: %v", p.name, method, path, err)
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body)
	return response.StatusCode
}

// retryAsViewer asks for a stream from an address until ctx ends, and counts the refusals.
func retryAsViewer(ctx context.Context, relay string, from net.IP, refusals *atomic.Int64) {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: from}}
	for ctx.Err() == nil {
		c, err := dialer.DialContext(ctx, "tcp", relay)
		if err != nil {
			continue
		}
		fmt.Fprint(c, "GET /events/score HTTP/1.1\r\nHost: relay\r\n\r\n")
		response, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err == nil && response.StatusCode == http.StatusServiceUnavailable {
			refusals.Add(1)
		}
		c.Close()
	}
}

func TestFullRelayTakesEvents(t *testing.T) {
	if testing.Short() {
		t.Skip("depends on real time")
	}
	probe, err := net.Listen("tcp", "127.0.0.2:0")
	if err != nil {
		t.Skip("no second loopback address: ", err)
	}
	probe.Close()
	s := serveRelay(t, guardedConfig(1))
	watcher := s.protocols(t)[0].stream(t, "/events/score")
	defer watcher.Close()

	ctx, stop := context.WithCancel(t.Context())
	var viewers sync.WaitGroup
	defer viewers.Wait()
	defer stop()
	var refusals atomic.Int64
	for i := range 4 {
		viewers.Go(func() { retryAsViewer(ctx, s.plain, net.IPv4(127, 0, 0, byte(2+i)), &refusals) })
	}
	eventually(t, "viewers are refused", func() bool { return refusals.Load() > 20 })
	for i := range 2 * reserve.Places { // these never ask
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 1, byte(1+i))}}
		silent, err := dialer.Dial("tcp", s.plain)
		if err != nil {
			t.Fatal(err)
		}
		defer silent.Close()
	}

	lines := bufio.NewScanner(watcher)
	for _, p := range s.protocols(t) {
		if p.name == "h3" {
			continue
		}
		if got := statusOf(t, p, "POST", "/events/score", publisherToken...); got/100 != 2 {
			t.Fatalf("%s: the publisher got %d", p.name, got)
		}
		for lines.Text() != "data: 1:0" {
			if !lines.Scan() {
				t.Fatalf("%s: the viewer did not get the event: %v", p.name, lines.Err())
			}
		}
		lines.Scan()
	}
}

func TestFullRelayTakesEventsOverWebSocket(t *testing.T) {
	s := serveRelay(t, guardedConfig(1))
	url := "ws://" + s.plain + "/events/score"
	watcher := dialSocket(t, url).want("open")
	for _, protocol := range []string{"freshet", "bearer.wrong"} {
		if got := dialSocket(t, url, "Sec-WebSocket-Protocol", protocol).status; got != http.StatusServiceUnavailable {
			t.Errorf("%s got %d, want 503", protocol, got)
		}
	}
	sender := dialSocket(t, url, "Sec-WebSocket-Protocol", "bearer.a-publisher-token")
	if sender.status != http.StatusSwitchingProtocols {
		t.Fatalf("the publisher got %d", sender.status)
	}
	sender.send(`{"publish":{"topic":"score","data":"1:0"}}`)
	watcher.want("1:0")
}

func TestFullRelayClosesStrangers(t *testing.T) {
	if testing.Short() {
		t.Skip("depends on real time")
	}
	t.Parallel()
	s := serveRelay(t, guardedConfig(1))
	watcher := s.protocols(t)[0].stream(t, "/events/score")
	defer watcher.Close()
	wantConnections := func(n int) {
		t.Helper()
		engine := s.engines[0].(*netloop.Engine)
		eventually(t, fmt.Sprint(n, " connections are open"), func() bool { return engine.Stats().Connections == n })
	}
	for _, p := range s.protocols(t) {
		if p.name == "h3" {
			continue
		}
		for _, c := range []struct {
			method, path string
			header       []string
			want         int
		}{
			{"GET", "/readyz", nil, 200},
			{"GET", "/events/score", nil, 503},
			{"POST", "/events/score", []string{"Authorization", "Bearer wrong"}, 401},
		} {
			if got := statusOf(t, p, c.method, c.path, c.header...); got != c.want {
				t.Errorf("%s: %s %s got %d, want %d", p.name, c.method, c.path, got, c.want)
			}
			wantConnections(1)
		}
	}
	mirror := s.protocols(t)[2].stream(t, "/events/score?format="+replication.Format, bearer(t, time.Hour, "*")...)
	defer mirror.Close()

	// Its timeout ends after any that the mirror may have.
	silent, err := net.Dial("tcp", s.plain)
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	fmt.Fprint(silent, http2.ClientPreface)
	_, _ = io.Copy(io.Discard, silent)
	wantConnections(2)
}

// A mirror shows its token on the control stream, and pulls public topics without it.
func TestFullRelayServesPublicTopicsToAMirror(t *testing.T) {
	if testing.Short() {
		t.Skip("depends on real time")
	}
	t.Parallel()
	s := serveRelay(t, guardedConfig(1))
	watcher := s.protocols(t)[0].stream(t, "/events/score")
	defer watcher.Close()
	const asMirror = "?format=" + replication.Format
	queries := s.protocols(t)[2] // a connection of their own
	route := func() int { return statusOf(t, queries, "GET", "/events/score"+asMirror+"&route=true") }

	control := s.protocols(t)[2].stream(t, "/events/"+replication.ControlTopic+asMirror, bearer(t, time.Hour, "*")...)
	if got := route(); got != http.StatusOK {
		t.Errorf("beside the control stream, the mirror got %d", got)
	}
	control.Close()
	eventually(t, "the address counts as a stranger's again", func() bool { return route() == http.StatusServiceUnavailable })
}

func TestHealthCheckOutlastsACrowd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestRelay(t, guardedConfig(1))
		ask(r, "GET", "/healthz", "")
		r.reserve.Enter(netip.MustParsePrefix("127.0.0.1/32"), func() { t.Error("new viewers have displaced the next check") })
		for n := range 2 * reserve.Places {
			r.reserve.Enter(netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(n)}), 32), func() {})
		}
	})
}

func TestRoleOf(t *testing.T) {
	r := newTestRelay(t, guardedConfig(1))
	reader, asMirror := bearer(t, time.Hour, "*"), "/events/a?format="+replication.Format
	for _, c := range []struct {
		method, target string
		header         []string
		want           reserve.Role
	}{
		{"POST", "/events/a", publisherToken, reserve.Publisher},
		{"POST", "/events/a", nil, reserve.Viewer},
		{"POST", "/events/a", reader, reserve.Visitor},
		{"GET", "/events/a", reader, reserve.Viewer},
		{"GET", asMirror, reader, reserve.Mirror},
		{"GET", asMirror, nil, reserve.Viewer},
		{"GET", asMirror, []string{"Authorization", "Bearer wrong"}, reserve.Viewer},
		{"GET", "/healthz", nil, reserve.Visitor},
		{"GET", "/freshet.js", nil, reserve.Viewer},
	} {
		request := httptest.NewRequest(c.method, c.target, nil)
		if c.header != nil {
			request.Header.Set(c.header[0], c.header[1])
		}
		if got := r.roleOf(request); got != c.want {
			t.Errorf("%s %s with %.30q: role %d, want %d", c.method, c.target, c.header, got, c.want)
		}
	}
}

package proxies

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"freshet/cmd/freshet/child"
	"freshet/cmd/freshet/chromium"
	"freshet/deploy/internal/stage"
)

// watchScores makes a page of the proxy's origin follow a topic, as if the site shared that host name.
const watchScores = `window.sockets = 0;
window.WebSocket = class extends WebSocket {
  constructor(...values) {
    super(...values);
    sockets++;
  }
};
import("/freshet.js").then(({ follow }) => {
  follow("scores", { from: "oldest", pulse: true }).on("message", ({ text }) => (window.shown = text));
});
true`

// The page's connection goes silent, while new ones work. Its first WebSocket must get a new one, which
// it does not if the proxy offers WebSockets over HTTP/2 (RFC 8441).
func TestPageLeavesASilentConnection(t *testing.T) {
	for _, p := range proxies {
		if p.name == "Caddy" { // without TLS there is no HTTP/2
			p.start, p.url = startCaddyWithTLS, "https://"
		}
		t.Run(p.name, func(t *testing.T) {
			stage.Program(t, "chromium")
			relay := stage.Relay(t, "-plain", "127.0.0.1:0", "-admin", "127.0.0.1:0", "-set", "listen.proxies=127.0.0.1",
				"-set", "publish.tokens=secret", "-set", "pulse=1s", "-set", "retry=100ms")
			free, err := child.FreeAddresses(1)
			if err != nil {
				t.Fatal(err)
			}
			host := func(listener string) string { return strings.TrimPrefix(relay.URL(listener), "http://") }
			p.start(t, free[0], host("plain"), host("admin"))
			path := startFadingPath(t, free[0])
			publish(t, relay.URL("plain"), "before")

			tab := chromium.Open(t)
			if err := chromedp.Do(tab, chromedp.Navigate(p.url+path.address+"/freshet.js")); err != nil {
				t.Fatal(err)
			}
			chromium.Await(t, tab, "it follows the topic", watchScores)
			chromium.Await(t, tab, "it has the first event", `window.shown == "before"`)
			path.losses.Add(1)
			publish(t, relay.URL("plain"), "after")
			chromium.Await(t, tab, "it has the second event", `shown == "after"`)
			sockets, err := chromedp.Run(tab, chromedp.Evaluate[int]("sockets"))
			if err != nil || sockets != 1 || !isOnWebSocket(t, relay) {
				t.Errorf("the page has tried %d WebSockets (%v), want it to read from the first", sockets, err)
			}
		})
	}
}

func isOnWebSocket(t *testing.T, relay *child.Process) bool {
	response, err := http.Get(relay.URL("admin") + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body) // a part of it only fails the test
	return strings.Contains(string(text), "\nfreshet_relay_websockets 1\n")
}

func startCaddyWithTLS(t *testing.T, at, relay, admin string) *stage.Server {
	_, port, _ := net.SplitHostPort(at)
	_, adminPort, _ := net.SplitHostPort(admin)
	pem := stage.Certificate(t, time.Hour)
	site := fmt.Sprintf("{\nauto_https off\ndefault_sni events.example.com\n}\nhttps://:%s {\nbind 127.0.0.1\ntls %s %[2]s", port, pem)
	conf := stage.Adapt(t, "Caddyfile", "events.example.com {", site, "127.0.0.1:8080", relay, "health_port 8081", "health_port "+adminPort)
	return stage.Serve(t, at, "env", "HOME="+t.TempDir(), "CADDY_ADMIN=unix/"+t.TempDir()+"/admin",
		stage.Program(t, "caddy"), "run", "--adapter", "caddyfile", "--config", conf)
}

// A fadingPath forwards TCP connections. When losses grows, those that exist pass nothing more, not even
// their end, as when a NAT has forgotten them.
type fadingPath struct {
	address string
	losses  atomic.Int32
}

func startFadingPath(t *testing.T, target string) *fadingPath {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	p := &fadingPath{address: listener.Addr().String()}
	go func() {
		for {
			browser, err := listener.Accept()
			if err != nil {
				return
			}
			go p.forward(browser, target, t.Context().Done())
		}
	}()
	return p
}

func (p *fadingPath) forward(browser net.Conn, target string, done <-chan struct{}) {
	defer browser.Close()
	proxy, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	defer proxy.Close()
	losses := p.losses.Load()
	pass := func(to, from net.Conn) {
		for buffer := make([]byte, 16<<10); ; {
			n, err := from.Read(buffer)
			if p.losses.Load() != losses {
				return
			}
			_, _ = to.Write(buffer[:n]) // the other direction notices an error
			if err != nil {
				to.Close()
				return
			}
		}
	}
	go pass(browser, proxy)
	go pass(proxy, browser)
	<-done
}

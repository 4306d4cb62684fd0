package proxies

import (
	"compress/gzip"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"freshet/cmd/freshet/child"
	"freshet/deploy/internal/stage"
	"freshet/origin/sse"
)

// A proxy is one that Debian has, started with the file that operators get.
type proxy struct {
	name  string
	start func(t *testing.T, at, relay, admin string) *stage.Server
	url   string // before the address
}

var proxies = []proxy{
	{"nginx", startNginx, "https://"},
	{"HAProxy", startHAProxy, "https://"},
	{"Varnish", startVarnish, "http://"},
	{"Caddy", startCaddy, "http://"},
}

func startNginx(t *testing.T, at, relay, _ string) *stage.Server {
	pem := stage.Certificate(t, time.Hour)
	site := stage.Adapt(t, "nginx.conf", "listen 443", "listen "+at, "127.0.0.1:8080", relay, "/etc/ssl/freshet.pem", pem)
	dir := t.TempDir()
	main := fmt.Sprintf(`
daemon off; master_process off; pid %[1]s/pid; error_log stderr;
events { worker_connections 4096; }
http {
  access_log off;
  client_body_temp_path %[1]s/body; proxy_temp_path %[1]s/proxy;
  fastcgi_temp_path %[1]s/fastcgi; uwsgi_temp_path %[1]s/uwsgi; scgi_temp_path %[1]s/scgi;
  include %[2]s;
}`, dir, site)
	conf := dir + "/main.conf"
	if err := os.WriteFile(conf, []byte(main), 0o600); err != nil {
		t.Fatal(err)
	}
	return stage.Serve(t, at, "nginx", "-e", "stderr", "-c", conf)
}

func startHAProxy(t *testing.T, at, relay, admin string) *stage.Server {
	pem := stage.Certificate(t, time.Hour)
	_, port, _ := net.SplitHostPort(admin)
	conf := stage.AdaptHAProxy(t, "bind :443", "bind "+at, "127.0.0.1:8080", relay, "port 8081", "port "+port, "/etc/ssl/freshet.pem", pem,
		"maxconn 100000", "maxconn 1000")
	return stage.Serve(t, at, "haproxy", "-db", "-f", conf)
}

func startVarnish(t *testing.T, at, relay, _ string) *stage.Server {
	_, port, _ := net.SplitHostPort(relay)
	vcl := stage.Adapt(t, "varnish.vcl", `"8080"`, `"`+port+`"`)
	return stage.Serve(t, at, "varnishd", "-F", "-j", "none", "-n", t.TempDir(), "-a", at, "-f", vcl, "-s", "malloc,10m")
}

func startCaddy(t *testing.T, at, relay, admin string) *stage.Server {
	_, port, _ := net.SplitHostPort(admin)
	conf := stage.Adapt(t, "Caddyfile", "events.example.com", "http://"+at, "127.0.0.1:8080", relay, "health_port 8081", "health_port "+port)
	t.Setenv("HOME", t.TempDir())
	t.Setenv("CADDY_ADMIN", "unix/"+t.TempDir()+"/admin")
	return stage.Serve(t, at, "caddy", "run", "--adapter", "caddyfile", "--config", conf)
}

// Through each proxy, with the file from this folder, a relay serves its viewers and publishers as without one.
func TestProxies(t *testing.T) {
	needLoopback(t, "127.66.0.1", "127.66.0.2", "127.66.0.3")
	for _, p := range proxies {
		t.Run(p.name, func(t *testing.T) {
			relay := stage.Relay(t, "-plain", "127.0.0.1:0", "-admin", "127.0.0.1:0", "-set", "listen.proxies=127.0.0.1", "-set", "heartbeat=500ms",
				"-set", "publish.tokens=secret", "-set", "limits.subscribers=30", "-set", "cors.origins=https://other.example")
			free, err := child.FreeAddresses(1)
			if err != nil {
				t.Fatal(err)
			}
			host := func(listener string) string { return strings.TrimPrefix(relay.URL(listener), "http://") }
			server := p.start(t, free[0], host("plain"), host("admin"))
			through := p.url + free[0]

			viewer := subscribe(t, through, "127.0.0.1", nil)
			viewer.want("freshet.open", "")
			publish(t, relay.URL("plain"), "first")
			viewer.want("", "first") // at once: nothing else is on its way that would push it out of a buffer
			viewer.wantHeartbeat()

			zipped := subscribe(t, through, "127.0.0.1", http.Header{"Accept-Encoding": {"gzip"}})
			zipped.want("freshet.open", "")
			publish(t, relay.URL("plain"), "second")
			viewer.want("", "second")
			zipped.want("", "second")

			watchlist := "/events/scores?format=json&keys=" + strings.Repeat("0123456789abcdefghi,", 700) + "last"
			for _, path := range []string{"/events?topic=scores&topic=news", watchlist, "/freshet.js"} {
				if answer, err := client("127.66.0.3").Get(through + path); err != nil || answer.StatusCode != http.StatusOK {
					t.Errorf("GET %.100s: %v %v", path, answer, err)
				} else {
					answer.Body.Close()
				}
			}
			streamed(t, through, viewer)
			upgraded(t, through)
			clientsApart(t, through)

			server.Kill()
			viewer.wantCut()
			publish(t, relay.URL("plain"), "missed")
			p.start(t, free[0], host("plain"), host("admin"))
			again := subscribe(t, through, "127.0.0.1", http.Header{"Last-Event-Id": {viewer.LastEventID()}})
			again.want("freshet.open", "")
			again.want("", "missed")
		})
	}
}

// streamed publishes events in one request, more than a megabyte, and wants each to be there before the next is sent.
func streamed(t *testing.T, url string, viewer *viewer) {
	t.Helper()
	body, events := io.Pipe()
	answered := make(chan string, 1)
	go func() {
		request, _ := http.NewRequest(http.MethodPost, url+"/events/scores", body)
		request.Header.Set("Content-Type", "text/event-stream")
		request.Header.Set("Authorization", "Bearer secret")
		response, err := client("127.0.0.1").Do(request)
		if err != nil {
			answered <- err.Error()
			return
		}
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body)
		answered <- string(text)
	}()
	large := strings.Repeat("x", 200_000)
	for i := range 7 {
		fmt.Fprintf(events, "data: %d%s\n\n", i, large)
		viewer.want("", fmt.Sprint(i, large))
	}
	events.Close()
	if answer := <-answered; !strings.Contains(answer, `"count":7`) {
		t.Errorf("a stream of 7 events is answered with %.200s", answer)
	}
}

// clientsApart wants each client to have the limit of one: 3 of 30 subscribers.
func clientsApart(t *testing.T, url string) {
	t.Helper()
	for range 3 {
		subscribe(t, url, "127.66.0.1", nil).want("freshet.open", "")
	}
	subscribe(t, url, "127.66.0.1", nil).wantCut()
	subscribe(t, url, "127.66.0.2", nil).want("freshet.open", "")
}

func publish(t *testing.T, relay, data string) {
	t.Helper()
	request, err := http.NewRequest(http.MethodPost, relay+"/events/scores", strings.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer secret")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	if response.StatusCode != http.StatusCreated {
		t.Fatalf("a publish is answered with %s", response.Status)
	}
}

// needLoopback skips the test unless the machine has these addresses. macOS has only 127.0.0.1.
func needLoopback(t *testing.T, hosts ...string) {
	t.Helper()
	for _, host := range hosts {
		listener, err := net.Listen("tcp", host+":0")
		if errors.Is(err, syscall.EADDRNOTAVAIL) {
			t.Skipf("no loopback address %s; on macOS, add it with: sudo ifconfig lo0 alias %[1]s", host)
		}
		if err != nil {
			t.Fatal(err)
		}
		listener.Close()
	}
}

// client returns one that connects from this address of the loopback network.
func client(from string) *http.Client {
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	return &http.Client{Transport: &http.Transport{
		DialContext: dialer.DialContext, ForceAttemptHTTP2: true, DisableCompression: true,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, //nolint:gosec // it is the proxy's self-signed one
	}}
}

// A viewer reads one stream.
type viewer struct {
	t      *testing.T
	stream io.Reader
	sse.Decoder
}

func subscribe(t *testing.T, url, from string, header http.Header) *viewer {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), stage.Patience)
	t.Cleanup(cancel)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/events/scores", nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header = header.Clone()
	if request.Header == nil {
		request.Header = http.Header{}
	}
	request.Header.Set("Accept", "text/event-stream")
	response, err := client(from).Do(request)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { response.Body.Close() })
	if response.StatusCode != http.StatusOK {
		t.Fatalf("a subscriber is answered with %s", response.Status)
	}
	body := io.Reader(response.Body)
	if encoding := request.Header.Get("Accept-Encoding"); response.Header.Get("Content-Encoding") != encoding {
		t.Errorf("who accepts %q gets %q", encoding, response.Header.Get("Content-Encoding"))
	} else if encoding == "gzip" {
		if body, err = gzip.NewReader(body); err != nil {
			t.Fatal(err)
		}
	}
	return &viewer{t: t, stream: body}
}

// next returns the next event; or nil, as soon as there is another comment.
func (v *viewer) next() (*sse.Event, error) {
	chunk := make([]byte, 16<<10)
	comments := v.Comments()
	for {
		if e := (sse.Event{}); v.Next(&e) {
			return &e, nil
		}
		if v.Comments() > comments {
			return nil, nil
		}
		n, err := v.stream.Read(chunk)
		if n == 0 && err != nil {
			return nil, err
		}
		v.Feed(chunk[:n])
	}
}

// want waits for the next event.
func (v *viewer) want(kind, data string) {
	v.t.Helper()
	for {
		switch e, err := v.next(); {
		case err != nil:
			v.t.Fatalf("the stream has ended (%v), want %.80q of type %q", err, data, kind)
		case e == nil: // a heartbeat
		case e.Type != kind || string(e.Data) != data:
			v.t.Fatalf("the stream has %.80q of type %q, want %.80q of type %q", e.Data, e.Type, data, kind)
		default:
			return
		}
	}
}

// wantHeartbeat waits for a comment.
func (v *viewer) wantHeartbeat() {
	v.t.Helper()
	if e, err := v.next(); e != nil || err != nil {
		v.t.Fatalf("the stream has %v (%v), want a heartbeat", e, err)
	}
}

// wantCut waits for the end of the stream, however it ends.
func (v *viewer) wantCut() {
	v.t.Helper()
	for {
		switch e, err := v.next(); {
		case err != nil:
			return
		case e != nil:
			v.t.Fatalf("the stream has %.80q, want its end", e.Data)
		}
	}
}

package mirror

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"freshet/cluster"
	"freshet/relay"
	"freshet/relay/access"
	"freshet/ringbuf"
)

// A site is a relay or a mirror in a synctest bubble, reached without a network.
type site struct {
	t      *testing.T
	relay  *relay.Relay
	mirror *Mirror
	config relay.Config
	stop   func() // ends it, and waits for that
	synced string // a copy of the history with which it began

	mu      sync.Mutex
	handler http.Handler
	up      context.Context // ends when the site becomes unreachable
	cut     context.CancelFunc
	delay   time.Duration // of each write
	rate    int           // bytes a second of each stream; 0 = no limit
	sent    atomic.Int64  // bytes of streams
}

var smallLimits = ringbuf.Limits{Events: 20, Bytes: 1 << 20, Keys: 50, Age: 48 * time.Hour}

func newSite(t *testing.T, c relay.Config, set []func(*relay.Config)) *site {
	c.Metrics = cmp.Or(c.Metrics, prometheus.NewRegistry())
	c.Access.Publishers = []access.Publisher{{Token: "publisher"}}
	for _, do := range set {
		do(&c)
	}
	r, err := relay.New(c)
	if err != nil {
		t.Fatal(err)
	}
	s := &site{t: t, relay: r, config: c, handler: r.Handler()}
	s.restore()
	return s
}

// run runs the site's relay and its logs, until stop or the end of the test.
func (s *site) run(logs func(context.Context) error) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	for _, run := range []func(context.Context) error{s.relay.Run, logs} {
		running.Go(func() {
			if err := run(ctx); err != nil {
				s.t.Error(err)
			}
		})
	}
	s.stop = func() {
		cancel()
		running.Wait()
	}
	s.t.Cleanup(s.stop)
}

func newOrigin(t *testing.T, limits ringbuf.Limits, set ...func(*relay.Config)) *site {
	return newStoredOrigin(t, "", limits, set...)
}

// endedFor is how long an origin remembers an ended topic.
const endedFor = 5 * time.Minute

// newStoredOrigin is newOrigin with a history; "" = none.
func newStoredOrigin(t *testing.T, folder string, limits ringbuf.Limits, set ...func(*relay.Config)) *site {
	n := cluster.New("alone", nil)
	n.Alone, n.Limits, n.Ended, n.History = true, limits, endedFor, cluster.History{Folder: folder, Flush: 1000 * time.Hour}
	s := newSite(t, relay.Config{Logs: n, Topics: relay.Topics{Rules: &ringbuf.Rules{Default: ringbuf.Rule{Limits: limits}}}}, set)
	n.Rings = s.relay.Topics()
	s.run(n.Run)
	<-n.Joined()
	synctest.Wait()
	if folder != "" {
		s.synced = t.TempDir()
		if err := os.CopyFS(s.synced, os.DirFS(folder)); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

// restart replaces an origin by a new one at its address. A crash is a power loss: the new one then has
// only what the old one began with.
func (s *site) restart(crash bool) {
	old := s.config.Logs.(*cluster.Node)
	folder := old.History.Folder
	if crash {
		folder = s.synced
	}
	s.cut()
	synctest.Wait()
	s.stop()
	s.become(newStoredOrigin(s.t, folder, old.Limits, func(c *relay.Config) { c.Access = s.config.Access }))
}

// become puts another site at this one's address.
func (s *site) become(next *site) {
	s.mu.Lock()
	s.relay, s.mirror, s.config, s.stop, s.handler = next.relay, next.mirror, next.config, next.stop, next.handler
	s.synced = next.synced
	s.mu.Unlock()
	s.restore()
}

func (s *site) reload(change func(*relay.Config)) {
	change(&s.config)
	if err := s.relay.Reload(s.config); err != nil {
		s.t.Fatal(err)
	}
}

// metric returns the sum of a metric.
func (s *site) metric(name string) (sum float64) {
	families, _ := s.config.Metrics.Gather()
	for _, f := range families {
		for _, m := range f.Metric {
			if f.GetName() == name {
				sum += m.GetGauge().GetValue() + m.GetCounter().GetValue()
			}
		}
	}
	return sum
}

// from returns the site as a client with another address sees it.
func (s *site) from(address string) *site {
	other := &site{t: s.t, handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		req.RemoteAddr = address + ":1"
		s.handler.ServeHTTP(w, req)
	})}
	other.restore()
	return other
}

const testPulls = 8

func newMirror(t *testing.T, token string, of []*site, set ...func(*relay.Config)) *site {
	c := Config{MaxPulls: testPulls, Linger: 30 * time.Second, Forget: time.Hour, Log: slog.New(slog.NewTextHandler(t.Output(), nil))}
	registry := prometheus.NewRegistry()
	c.Metrics = registry
	for range of {
		c.Of = append(c.Of, "memory://upstream")
	}
	m := New(c)
	for i, u := range m.upstreams {
		u.streams.RegisterProtocol("memory", of[i])
		u.queries.RegisterProtocol("memory", of[i])
	}
	m.SetToken(token)
	m.SetAddressShare(1)
	s := newSite(t, relay.Config{Logs: m, Upstream: m, Ready: m.Ready, Metrics: registry, Topics: relay.Topics{Rules: &ringbuf.Rules{}}}, set)
	s.mirror = m
	m.Attach(s.relay)
	s.run(m.Run)
	<-m.Tried()
	return s
}

func (s *site) restore() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.up, s.cut = context.WithCancel(s.t.Context())
}

type pipeWriter struct {
	*io.PipeWriter
	header  http.Header
	respond func(status int)
	delay   time.Duration
	rate    int
	sent    *atomic.Int64
	gone    <-chan struct{} // ends a delayed write, which would outlast its test
}

func (w pipeWriter) Header() http.Header    { return w.header }
func (w pipeWriter) WriteHeader(status int) { w.respond(status) }
func (w pipeWriter) Flush()                 { w.respond(http.StatusOK) }

// SetWriteDeadline heeds only a deadline in the past, with which the relay aborts a response.
func (w pipeWriter) SetWriteDeadline(at time.Time) error {
	if !at.IsZero() && at.Before(time.Now()) {
		return w.CloseWithError(io.ErrUnexpectedEOF)
	}
	return nil
}

func (w pipeWriter) Write(p []byte) (int, error) {
	w.Flush()
	wait := w.delay
	if w.rate > 0 {
		wait += time.Duration(len(p)) * time.Second / time.Duration(w.rate)
	}
	if wait > 0 {
		select {
		case <-time.After(wait):
		case <-w.gone:
			return 0, io.ErrClosedPipe
		}
	}
	w.sent.Add(int64(len(p)))
	return w.PipeWriter.Write(p)
}

func (s *site) RoundTrip(req *http.Request) (*http.Response, error) {
	s.mu.Lock()
	up, delay, rate, handler := s.up, s.delay, s.rate, s.handler
	s.mu.Unlock()
	if up.Err() != nil {
		return nil, &net.OpError{Op: "dial", Err: errors.New("refused")}
	}
	ctx, cancel := context.WithCancel(req.Context())
	body, pipe := io.Pipe()
	context.AfterFunc(up, cancel)
	context.AfterFunc(ctx, func() { pipe.Close() })
	response, once, header := make(chan *http.Response, 1), sync.Once{}, http.Header{}
	w := pipeWriter{pipe, header, func(status int) {
		once.Do(func() { response <- &http.Response{StatusCode: status, Header: header.Clone(), Body: body} })
	}, delay, rate, &s.sent, ctx.Done()}
	served := httptest.NewRequestWithContext(ctx, req.Method, req.URL.RequestURI(), nil)
	served.Header = req.Header
	go func() {
		defer cancel()
		handler.ServeHTTP(w, served)
		w.Flush()
	}()
	return <-response, nil
}

// do sends a request with a finite response, also while the site is unreachable for mirrors.
func (s *site) do(method, target, token, body string) (int, string) {
	w, req := httptest.NewRecorder(), httptest.NewRequest(method, pathOf(target), strings.NewReader(body))
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	s.handler.ServeHTTP(w, req)
	return w.Code, w.Body.String()
}

func (s *site) change(method, target, data string) {
	s.t.Helper()
	if status, text := s.do(method, target, "publisher", data); status/100 != 2 {
		s.t.Fatalf("%s %s: %d %s", method, target, status, text)
	}
	synctest.Wait()
}

// expect checks a JSON page, and returns it.
func (s *site) expect(target, token string, status int, parts ...string) string {
	s.t.Helper()
	got, text := s.do("GET", target+"&format=json", token, "")
	if got != status {
		s.t.Fatalf("%s: status %d, want %d: %.300s", target, got, status, text)
	}
	expectParts(s.t, text, parts...)
	return text
}

func expectParts(t *testing.T, text string, parts ...string) {
	t.Helper()
	for rest, found := text, true; len(parts) > 0; parts = parts[1:] {
		if _, rest, found = strings.Cut(rest, parts[0]); !found {
			t.Fatalf("no %q in its place in %.2000s", parts[0], text)
		}
	}
}

const streamOver = "<over>"

// watch subscribes, and returns a function that takes what has arrived.
func (s *site) watch(target, token string) func() string {
	req := httptest.NewRequestWithContext(s.t.Context(), "GET", pathOf(target), nil)
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	res, err := s.RoundTrip(req)
	if err != nil || res.StatusCode != http.StatusOK {
		s.t.Fatal(target, res, err)
	}
	chunks := make(chan string, 10_000)
	go func() {
		for buffer := make([]byte, 64<<10); ; {
			n, err := res.Body.Read(buffer)
			if chunks <- string(buffer[:n]); err != nil {
				chunks <- streamOver
				return
			}
		}
	}()
	return func() string {
		var text strings.Builder
		for synctest.Wait(); len(chunks) > 0; {
			text.WriteString(<-chunks)
		}
		return text.String()
	}
}

// pathOf returns the path of a topic with a query, or of only a query.
func pathOf(target string) string { return strings.Replace("/events/"+target, "/?", "?", 1) }

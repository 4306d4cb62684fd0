package mirror

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster"
	"freshet/relay"
	"freshet/relay/access"
	"freshet/ringbuf"
)

// A site is a relay or a mirror in a synctest bubble, reached without a network.
type site struct {
	t       *testing.T
	relay   *relay.Relay
	mirror  *Mirror
	handler http.Handler

	mu    sync.Mutex
	up    context.Context // ends when the site becomes unreachable
	cut   context.CancelFunc
	delay time.Duration // of each write
}

var smallLimits = ringbuf.Limits{Events: 20, Bytes: 1 << 20, Keys: 50, Age: 48 * time.Hour}

func newSite(t *testing.T, c relay.Config, set []func(*relay.Config)) *site {
	c.Access.Publishers = []access.Publisher{{Token: "publisher"}}
	for _, do := range set {
		do(&c)
	}
	r, err := relay.New(c)
	if err != nil {
		t.Fatal(err)
	}
	s := &site{t: t, relay: r, handler: r.Handler()}
	s.restore()
	s.run(r.Run)
	return s
}

func (s *site) run(run func(context.Context) error) {
	done := make(chan error)
	go func() { done <- run(s.t.Context()) }()
	s.t.Cleanup(func() {
		if err := <-done; err != nil {
			s.t.Error(err)
		}
	})
}

func newOrigin(t *testing.T, limits ringbuf.Limits, set ...func(*relay.Config)) *site {
	n := cluster.New("alone", nil)
	n.Alone, n.Limits = true, limits
	s := newSite(t, relay.Config{Logs: n, Topics: relay.Topics{Rules: &ringbuf.Rules{Default: ringbuf.Rule{Limits: limits}}}}, set)
	n.Rings = s.relay.Topics()
	s.run(n.Run)
	<-n.Joined()
	return s
}

const testPulls = 8

func newMirror(t *testing.T, token string, of []*site, set ...func(*relay.Config)) *site {
	c := Config{MaxPulls: testPulls, Linger: 30 * time.Second, Forget: time.Hour, Log: slog.New(slog.NewTextHandler(t.Output(), nil))}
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
	s := newSite(t, relay.Config{Logs: m, Upstream: m, Ready: m.Ready, Topics: relay.Topics{Rules: &ringbuf.Rules{}}}, set)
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
}

func (w pipeWriter) Header() http.Header              { return w.header }
func (w pipeWriter) WriteHeader(status int)           { w.respond(status) }
func (w pipeWriter) Flush()                           { w.respond(http.StatusOK) }
func (w pipeWriter) SetWriteDeadline(time.Time) error { return nil }

func (w pipeWriter) Write(p []byte) (int, error) {
	w.Flush()
	time.Sleep(w.delay)
	return w.PipeWriter.Write(p)
}

func (s *site) RoundTrip(req *http.Request) (*http.Response, error) {
	s.mu.Lock()
	up, delay := s.up, s.delay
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
	}, delay}
	served := httptest.NewRequestWithContext(ctx, req.Method, req.URL.RequestURI(), nil)
	served.Header = req.Header
	go func() {
		defer cancel()
		s.handler.ServeHTTP(w, served)
		w.Flush()
	}()
	return <-response, nil
}

// do sends a request with a finite response, also while the site is unreachable for mirrors.
func (s *site) do(method, target, token, body string) (int, string) {
	w, req := httptest.NewRecorder(), httptest.NewRequest(method, "/events/"+target, strings.NewReader(body))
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
	req := httptest.NewRequestWithContext(s.t.Context(), "GET", "/events/"+target, nil)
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

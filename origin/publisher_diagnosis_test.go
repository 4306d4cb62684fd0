package origin

import (
	"context"
	"errors"
	"io"
	"log"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A defaultLog has what slog's default logger writes. Its test must not be parallel.
type defaultLog struct {
	t    *testing.T
	mu   sync.Mutex
	text string
}

func captureDefaultLog(t *testing.T) *defaultLog {
	l, before := &defaultLog{t: t}, log.Writer()
	log.SetOutput(l)
	t.Cleanup(func() { log.SetOutput(before) })
	return l
}

func (l *defaultLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text += string(p)
	return len(p), nil
}

func (l *defaultLog) want(n int, words string) {
	l.t.Helper()
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	if strings.Count(l.text, words) != n {
		l.t.Errorf("want %q %d times in\n%s", words, n, l.text)
	}
}

// A statusRelay responds with a status; 0 = it commits one event. The host "silent" never responds.
type statusRelay struct{ status atomic.Int32 }

func (r *statusRelay) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.URL.Host == "silent" {
		<-req.Context().Done()
		return nil, req.Context().Err()
	}
	resp := &http.Response{StatusCode: int(r.status.Load()), Body: http.NoBody, Request: req}
	if resp.StatusCode == 0 {
		_, _ = req.Body.Read(make([]byte, 100))
		resp.StatusCode, resp.Header = 200, http.Header{"Content-Type": {ackMedia}}
		resp.Body = io.NopCloser(strings.NewReader(`{"topic":"t","id":"1","count":1,"results":[{"topic":"t"}]}`))
	}
	return resp, nil
}

// forEachAPI runs a test in virtual time, with each way to publish one event.
func forEachAPI(t *testing.T, relays []string, test func(*testing.T, *statusRelay, func() error)) {
	for name, publish := range map[string]func(*testing.T, *Publisher) error{
		"Publish": func(t *testing.T, p *Publisher) error {
			_, err := p.Publish(t.Context(), "t", Event{})
			return err
		},
		"Batcher": func(t *testing.T, p *Publisher) error {
			b := p.Batcher()
			return errors.Join(b.Send(t.Context(), "t", Event{}), b.Close(t.Context()))
		},
		"Stream": func(t *testing.T, p *Publisher) error {
			s := p.Stream("t")
			_, err := s.Send(t.Context(), Event{})
			return errors.Join(err, s.Close(t.Context()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				relay := new(statusRelay)
				p := &Publisher{Relays: relays, Client: &http.Client{Transport: relay}}
				test(t, relay, func() error { return publish(t, p) })
			})
		})
	}
}

func TestPublisherWarnsOnceAMinute(t *testing.T) {
	forEachAPI(t, []string{"http://relay"}, func(t *testing.T, relay *statusRelay, publish func() error) {
		logged := captureDefaultLog(t)
		relay.status.Store(503)
		for range 11 {
			go publish()
			time.Sleep(time.Second)
		}
		logged.want(0, "freshet:")
		time.Sleep(time.Minute)
		logged.want(1, "(503)")
		time.Sleep(time.Second)
		logged.want(2, "(503)")
		relay.status.Store(0)
		time.Sleep(time.Hour)
		logged.want(1, "getting through again")
		logged.want(3, "freshet:")
	})
}

// A blockedLog takes nothing until it is closed, like a log that publishes its lines into a full buffer.
type blockedLog chan struct{}

func (l blockedLog) Enabled(context.Context, slog.Level) bool { return true }
func (l blockedLog) WithAttrs([]slog.Attr) slog.Handler       { return l }
func (l blockedLog) WithGroup(string) slog.Handler            { return l }

func (l blockedLog) Handle(context.Context, slog.Record) error {
	<-l
	return nil
}

func blockDefaultLog(t *testing.T) {
	blocked := make(blockedLog)
	logger, writer, flags := slog.Default(), log.Writer(), log.Flags()
	slog.SetDefault(slog.New(blocked))
	t.Cleanup(func() {
		close(blocked)
		slog.SetDefault(logger)
		log.SetOutput(writer)
		log.SetFlags(flags)
	})
}

func TestPublisherDoesNotWaitForABlockedLog(t *testing.T) {
	for name, status := range map[string]int32{"recovery": 0, "refusal": 403} {
		t.Run(name, func(t *testing.T) {
			forEachAPI(t, []string{"http://relay"}, func(t *testing.T, relay *statusRelay, publish func() error) {
				blockDefaultLog(t)
				relay.status.Store(503)
				result := make(chan error, 1)
				go func() { result <- publish() }()
				time.Sleep(20 * time.Second)
				relay.status.Store(status)
				time.Sleep(time.Minute)
				if len(result) == 0 {
					t.Error("the call still waits a minute after the outage")
				}
			})
		})
	}
}

func TestPublisherFailsOverWithoutAWarning(t *testing.T) {
	forEachAPI(t, []string{"http://silent", "http://relay"}, func(t *testing.T, _ *statusRelay, publish func() error) {
		logged := captureDefaultLog(t)
		if err := publish(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		logged.want(0, "freshet:")
	})
}

func TestPublisherRetries404For90Seconds(t *testing.T) {
	forEachAPI(t, []string{"http://a", "http://b"}, func(t *testing.T, relay *statusRelay, publish func() error) {
		logged := captureDefaultLog(t)
		if err := publish(); err != nil {
			t.Fatal(err)
		}
		relay.status.Store(404)
		began := time.Now()
		if err := publish(); !errors.Is(err, ErrRefused) || time.Since(began) != 90*time.Second {
			t.Errorf("got %v after %v, want a refusal after 90 s", err, time.Since(began))
		}
		time.Sleep(time.Hour)
		logged.want(2, "getting through")
	})
}

// A mountedRelay is behind a proxy that handles OPTIONS itself: with the header Allow, or if that is "", never.
type mountedRelay struct {
	statusRelay
	allow  string
	probes atomic.Int32
}

func (r *mountedRelay) RoundTrip(req *http.Request) (*http.Response, error) {
	switch req.Method {
	case http.MethodPost:
		return r.statusRelay.RoundTrip(req)
	case http.MethodOptions:
		r.probes.Add(1)
		if r.allow == "" {
			<-req.Context().Done()
		}
	}
	if err := req.Context().Err(); err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: 204, Header: http.Header{"Allow": {r.allow}}, Body: http.NoBody}, nil
}

func TestProbeDoesNotHarmAMountedRelay(t *testing.T) {
	for name, test := range map[string]struct {
		probes int32
		call   func(context.Context, *Publisher) error
	}{
		"End": {1, func(ctx context.Context, p *Publisher) error { return p.End(ctx, "t") }},
		"Stream": {1, func(ctx context.Context, p *Publisher) error {
			s := p.Stream("t")
			_, err := s.Send(ctx, Event{})
			return errors.Join(err, s.Close(ctx))
		}},
		"End after a receipt": {0, func(ctx context.Context, p *Publisher) error {
			_, err := p.Publish(ctx, "t", Event{})
			return errors.Join(err, p.End(ctx, "t"))
		}},
	} {
		for _, allow := range []string{"", "OPTIONS, DELETE, GET, PATCH, POST, PUT"} {
			synctest.Test(t, func(t *testing.T) {
				logged, relay := captureDefaultLog(t), &mountedRelay{allow: allow}
				p := &Publisher{Relays: []string{"http://proxy/events"}, Client: &http.Client{Transport: relay}}
				for range 2 {
					ctx, cancel := context.WithTimeout(t.Context(), time.Second)
					if err := test.call(ctx, p); err != nil {
						t.Errorf("%s: %v", name, err)
					}
					cancel()
				}
				logged.want(0, "freshet:")
				if n := relay.probes.Load(); n != test.probes {
					t.Errorf("%s: %d probes, want %d", name, n, test.probes)
				}
			})
		}
	}
}

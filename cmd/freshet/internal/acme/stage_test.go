package acme

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cmd/freshet/child"
	"freshet/cmd/freshet/config"
)

const (
	latency = 40 * time.Millisecond
	day     = 24 * time.Hour
)

// A stage has relays and a CA in virtual time. Certificates last three hours, and are due after two.
type stage struct {
	*testing.T
	ca        *fakeCA
	log       *child.Transcript
	domains   []string
	dirs      map[string]string
	jitters   map[string]float64
	isSingle  bool
	exchanges atomic.Int64
	drops     func(Status) bool // which exchanges fail; nil = none

	mu      sync.Mutex
	running map[string]*relay
	faults  map[string]fault
}

type fault string

const (
	none     fault = ""
	cutOff   fault = "out of view" // and the CA's validations do not reach it
	silent   fault = "in view and silent"
	noRoute  fault = "no route to the CA"
	refused  fault = "refused by the CA"
	isolated fault = "silent and no route"
)

func play(t *testing.T, test func(*stage)) {
	synctest.Test(t, func(t *testing.T) {
		s := &stage{T: t, log: child.NewTranscript(), domains: []string{testName},
			dirs: map[string]string{}, running: map[string]*relay{}, faults: map[string]fault{}}
		s.ca = newFakeCA(s.targets)
		defer func() {
			s.stop(slices.Collect(maps.Keys(s.running))...)
			if len(s.ca.exceeded) > 0 {
				t.Errorf("limits exceeded: %q", s.ca.exceeded)
			}
			if t.Failed() {
				t.Log(s.log)
			}
		}()
		test(s)
	})
}

// A relay implements Cluster.
type relay struct {
	*Client
	stage  *stage
	name   string
	joined chan struct{}
	stop   func()
}

func (s *stage) settings(name string) config.ACME {
	if s.dirs[name] == "" {
		s.dirs[name] = s.TempDir()
	}
	return config.ACME{Domains: s.domains, Dir: s.dirs[name], URL: testURL, Email: "ops@relay.test"}
}

// put writes a file to a relay's folder.
func (s *stage) put(name, file string, text []byte) {
	if err := folderOf(s.settings(name)).write(file, text); err != nil {
		s.Fatal(err)
	}
}

func (s *stage) start(names ...string) {
	for _, name := range names {
		r := &relay{stage: s, name: name, joined: make(chan struct{})}
		r.Client = must(New(s.settings(name), slog.New(slog.NewTextHandler(s.log, nil)).With("relay", name)))
		if !s.isSingle {
			r.Cluster = r
		}
		r.jitter = s.jitters[name]
		r.Load()
		r.authority.transport.Proxy = nil
		r.authority.transport.DialContext = func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
		r.authority.transport.RegisterProtocol("https", handlerTransport(r.serveCA))
		ctx, cancel := context.WithCancel(s.Context())
		var run sync.WaitGroup
		r.stop = func() {
			cancel()
			run.Wait()
		}
		s.mu.Lock()
		s.running[name] = r
		s.mu.Unlock()
		time.AfterFunc(300*time.Millisecond, func() { close(r.joined) })
		run.Go(func() { r.Run(ctx) })
	}
}

// stop ends relays without a word to the others.
func (s *stage) stop(names ...string) {
	for _, name := range names {
		s.mu.Lock()
		r := s.running[name]
		delete(s.running, name)
		s.mu.Unlock()
		r.stop()
	}
}

func (s *stage) set(f fault, names ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range names {
		s.faults[name] = f
	}
}

func (s *stage) find(name string) (*relay, fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.running[name], s.faults[name]
}

func (f fault) stopsExchanges() bool { return f == cutOff || f == silent || f == isolated }

func (s *stage) targets() (all []*Client) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, r := range s.running {
		if !s.faults[name].stopsExchanges() {
			all = append(all, r.Client)
		}
	}
	return all
}

func (r *relay) serveCA(w http.ResponseWriter, req *http.Request) {
	sleep(req.Context(), latency, nil)
	_, f := r.stage.find(r.name)
	switch {
	case f == noRoute, f == isolated, req.Context().Err() != nil:
		<-req.Context().Done()
	case f == refused && req.Method == http.MethodPost:
		w.WriteHeader(http.StatusForbidden)
	default:
		r.stage.ca.ServeHTTP(w, req)
	}
}

func (r *relay) Joined() <-chan struct{} { return r.joined }

func (r *relay) Names() (own string, others []string) {
	s := r.stage
	s.mu.Lock()
	defer s.mu.Unlock()
	for name := range s.running {
		if name != r.name && s.faults[name] != cutOff && s.faults[r.name] != cutOff {
			others = append(others, name)
		}
	}
	return r.name, others
}

func (r *relay) Exchange(ctx context.Context, name string, own Status) (*Answer, error) {
	r.stage.exchanges.Add(1)
	sleep(ctx, latency, nil)
	defer sleep(ctx, latency, nil)
	_, near := r.stage.find(r.name)
	other, far := r.stage.find(name)
	isDropped := r.stage.drops != nil && r.stage.drops(own)
	if isDropped || other == nil || near.stopsExchanges() || far.stopsExchanges() || ctx.Err() != nil {
		sleep(ctx, time.Second, nil)
		return nil, errors.New("timeout")
	}
	return throughJSON(other.Answer(throughJSON(own))), nil
}

func throughJSON[T any](sent T) (received T) {
	if err := json.Unmarshal(must(json.Marshal(sent)), &received); err != nil {
		panic(err)
	}
	return received
}

// wantCurrent checks that the relays have the same certificates, of which none is due.
func (s *stage) wantCurrent(names ...string) {
	s.Helper()
	for _, domain := range s.domains {
		first, _ := s.running[names[0]].find(domain).state()
		for _, name := range names {
			got, _ := s.running[name].find(domain).state()
			if time.Now().After(got.renewAt()) {
				s.Fatalf("%s has no current certificate for %s", name, domain)
			}
			if got.fingerprint != first.fingerprint {
				s.Fatalf("%s and %s have different certificates", name, names[0])
			}
		}
	}
}

func (s *stage) orders() (count int) {
	s.ca.with(func() { count = len(s.ca.orders) })
	return count
}

func (s *stage) wantOrders(want int) {
	s.Helper()
	if got := s.orders(); got != want {
		s.Fatalf("%d orders, want %d", got, want)
	}
}

func (s *stage) wantLogged(text string, want int) {
	s.Helper()
	if got := strings.Count(s.log.String(), text); got != want {
		s.Errorf("%q was logged %d times, want %d", text, got, want)
	}
}

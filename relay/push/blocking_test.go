package push

import (
	"context"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"freshet/relay/internal/fanout"
)

// lines is a Body that sends what it is told.
type lines struct {
	next   chan string
	closed error
	over   bool
}

func (b *lines) Start(int) {}

func (b *lines) Next(int) ([]byte, bool) {
	select {
	case line := <-b.next:
		return []byte(line), false
	default:
		return nil, false
	}
}

func (b *lines) Heartbeat(int) []byte { return []byte(":\n") }
func (b *lines) Close(cause error)    { b.over, b.closed = true, cause }

// recorder can be read while it is written.
type recorder struct {
	mu sync.Mutex
	*httptest.ResponseRecorder
}

func (r *recorder) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ResponseRecorder.Write(p)
}

func (r *recorder) text() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.Body.String()
}

// A stream sends what it has when any of its fanouts is woken, and a heartbeat after a silence. It ends with the engine.
func TestBlocking(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := NewBlocking(time.Minute, time.Hour)
		ctx, stop := context.WithCancel(t.Context())
		go e.Run(ctx)
		fanouts := []Fanout{e.NewFanout(0), e.NewFanout(0), e.NewFanout(0)}
		b := &lines{next: make(chan string, 1)}
		w := &recorder{ResponseRecorder: httptest.NewRecorder()}
		done := make(chan error)
		go func() { done <- e.Take(w, httptest.NewRequest("GET", "/", nil), b, fanouts...) }()
		want := ""
		for _, f := range fanouts {
			b.next <- "line\n"
			f.Wake()
			synctest.Wait()
			if want += "line\n"; w.text() != want {
				t.Errorf("sent %q, want %q", w.text(), want)
			}
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		if want += ":\n"; w.text() != want {
			t.Errorf("sent %q after a silence, want %q", w.text(), want)
		}
		stop()
		if err := <-done; err != nil || !b.over || b.closed != ErrShutdown {
			t.Errorf("Take: %v; closed: %v with %v", err, b.over, b.closed)
		}
		for i, f := range fanouts {
			if f.(*Wakers).all != nil {
				t.Errorf("fanout %d has a stream still", i)
			}
		}
	})
}

type filteredLines struct{ lines }

func (*filteredLines) WakeFilter() *fanout.Filter { return fanout.NewFilter([]string{"a"}, nil) }

func TestBlockingWakesByKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := NewBlocking(time.Minute, time.Hour)
		go e.Run(t.Context())
		f, b := e.NewFanout(0), &filteredLines{lines{next: make(chan string, 1)}}
		w := &recorder{ResponseRecorder: httptest.NewRecorder()}
		go e.Take(w, httptest.NewRequest("GET", "/", nil), b, f)
		synctest.Wait()
		b.next <- "line"
		for _, step := range []struct{ key, want string }{{"b", ""}, {"", ""}, {"a", "line"}} {
			fanout.WakeKey(f, []byte(step.key))
			synctest.Wait()
			if w.text() != step.want {
				t.Errorf("sent %q after key %q, want %q", w.text(), step.key, step.want)
			}
		}
	})
}

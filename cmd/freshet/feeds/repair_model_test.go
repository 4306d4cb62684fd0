package feeds

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"freshet/origin/sse"
	"freshet/relay"
)

// A modelBoard is an origin with a REST URL, and a stream that does not replay. Each change has a higher version.
type modelBoard struct {
	mu       sync.Mutex
	random   *rand.Rand
	values   map[string]int
	version  int
	changes  chan string // of the stream; nil = there is none
	isMoody  bool        // responses are slow, cached or failing at random
	cached   string
	cachedAt time.Time
	requests []time.Time
}

func (b *modelBoard) change() {
	b.mu.Lock()
	defer b.mu.Unlock()
	key := string(rune('a' + b.random.IntN(6)))
	b.version++
	isRemoval := b.random.IntN(5) == 0
	if b.values[key] = b.version; isRemoval {
		delete(b.values, key)
	}
	if b.changes != nil {
		b.changes <- fmt.Sprintf(`data: {"k":%q,"v":%d,"gone":%t}`+"\n\n", key, b.version, isRemoval)
	}
}

func (b *modelBoard) cut() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.changes != nil {
		close(b.changes)
		b.changes = nil
	}
}

func (b *modelBoard) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/all" {
		b.serveValues(w)
		return
	}
	changes := make(chan string, 10_000)
	b.cut()
	b.mu.Lock()
	b.changes = changes
	b.mu.Unlock()
	w.Header().Set("Content-Type", "text/event-stream")
	for text, isOpen := ":\n", true; isOpen; {
		io.WriteString(w, text)
		select {
		case text, isOpen = <-changes:
		case <-time.After(15 * time.Second):
			text = ":\n"
		case <-r.Context().Done():
			return
		}
	}
}

func (b *modelBoard) serveValues(w http.ResponseWriter) {
	b.mu.Lock()
	b.requests = append(b.requests, time.Now())
	delay := func() time.Duration { return time.Duration(b.random.ExpFloat64() * float64(time.Second)) }
	before, after, mood := delay(), delay(), b.random.IntN(6)
	if !b.isMoody {
		before, after, mood = 100*time.Millisecond, 100*time.Millisecond, 2
	}
	b.mu.Unlock()
	time.Sleep(before)
	b.mu.Lock()
	if mood != 0 || b.cached == "" {
		var items []string
		for key, version := range b.values {
			items = append(items, fmt.Sprintf(`{"k":%q,"v":%d}`, key, version))
		}
		b.cached, b.cachedAt = `{"all":[`+strings.Join(items, ",")+`]}`, time.Now()
	} else {
		w.Header().Set("Age", fmt.Sprint(int(time.Since(b.cachedAt).Seconds())+1))
	}
	body := b.cached
	b.mu.Unlock()
	time.Sleep(after)
	if mood == 1 {
		w.WriteHeader(http.StatusBadGateway)
	}
	io.WriteString(w, body)
}

const modelBoardFeed = `topic: t, transform: 'if $url then {snapshot: true}, (.all[] | {key: .k, data: .}) else {key: .k, data: {k, v}, remove: .gone} end'`

func (s *stage) versions() (versions map[string]int, isPartial bool) {
	synctest.Wait()
	l := s.Listen("t?from=state", "")
	synctest.Wait()
	l.Leave()
	versions = map[string]int{}
	for _, e := range l.events {
		isPartial = isPartial || e.Type == sse.TypeState && strings.Contains(string(e.Data), `"partial":true`)
		if !e.Control() && !e.Remove {
			versions[e.Key] = versionOf(e)
		}
	}
	return versions, isPartial
}

func versionOf(e sse.Event) int {
	var item struct{ V int }
	json.Unmarshal(e.Data, &item)
	return item.V
}

func TestBoardEndsRightWhateverTheTiming(t *testing.T) {
	for seed := range uint64(40) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 1))
			b := &modelBoard{random: rand.New(rand.NewPCG(seed, 2)), values: map[string]int{}, isMoody: true}
			b.change()
			s := newStage(t, boardFeed(modelBoardFeed), inProcess{b}, relay.Config{})
			viewer := s.Listen("t", "")
			for range 100 {
				switch n := random.IntN(30); {
				case n == 0:
					s.TakeOver(s.node)
				case n < 4:
					b.cut()
					b.change()
					b.change()
				default:
					b.change()
				}
				time.Sleep(time.Duration(random.ExpFloat64() * float64(time.Second)))
			}
			b.mu.Lock()
			b.isMoody = false
			b.mu.Unlock()
			time.Sleep(15 * time.Second)
			b.cut()
			b.change()
			time.Sleep(10 * time.Second)
			if got, isPartial := s.versions(); isPartial || !maps.Equal(got, b.values) {
				t.Errorf("seed %d: the state is %v, partial: %t; want %v", seed, got, isPartial, b.values)
			}
			viewer.Leave()
			shown, newest := map[string]int{}, map[string]int{}
			for _, e := range viewer.events {
				if e.Control() {
					continue
				}
				if !e.Remove && versionOf(e) < newest[e.Key] {
					t.Errorf("seed %d: %s went back from %d to %d", seed, e.Key, newest[e.Key], versionOf(e))
				}
				newest[e.Key] = max(newest[e.Key], versionOf(e))
				if shown[e.Key] = versionOf(e); e.Remove {
					delete(shown, e.Key)
				}
			}
			if !maps.Equal(shown, b.values) {
				t.Errorf("seed %d: a live viewer has %v, want %v", seed, shown, b.values)
			}
		})
	}
}

func TestStreamThatEndsEveryHalfMinuteMarksNothing(t *testing.T) {
	for _, lifetime := range []time.Duration{30 * time.Second, 31 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			b := &modelBoard{random: rand.New(rand.NewPCG(1, 2)), values: map[string]int{"z": 0}}
			s := newStage(t, boardFeed(modelBoardFeed), inProcess{b}, relay.Config{})
			time.Sleep(time.Second)
			viewer := s.Listen("t", "")
			for range 10 {
				time.Sleep(lifetime - time.Second)
				b.cut()
				time.Sleep(time.Second)
			}
			viewer.WantChanges(strings.Fields(strings.Repeat("harmless ", 10))...)
			viewer.WantSources()
			b.mu.Lock()
			defer b.mu.Unlock()
			if len(b.requests) != 21 { // one for each connection, and the early rechecks
				t.Errorf("%d requests", len(b.requests))
			}
		})
	}
}

package topic

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"freshet/origin/sse"
	"freshet/relay/push"
	"freshet/ringbuf"
)

// While a subscriber reads a log, the log is exchanged for another with the
// same events, and gives its memory back. The subscriber gets every event, once.
func TestLogReplacedUnderAReader(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	const events = 300
	var entries []placed
	var want []string
	for i := range events {
		entries = append(entries, at(7, uint64(i+1), fmt.Sprint(i+1)))
		want = append(want, fmt.Sprint(i+1))
	}
	for _, kind := range []struct {
		name           string
		rounds         int
		zipped, behind bool
	}{{"plain", 1000, false, false}, {"gzip", 50, true, false}, {"in a catch-up", 300, false, true}} {
		t.Run(kind.name, func(t *testing.T) {
			logs := newFakeLogs()
			logs.opens = make(chan string, kind.rounds)
			route := func(after uint64) ringbuf.Route {
				r := ringbuf.Route{Found: ringbuf.Known, After: after}
				if kind.behind { // so that each event has an id of its own
					r.Lost, r.Missing = ringbuf.Position{Epoch: 5, Seq: 9}, true
				}
				return r
			}
			logs.resume = func(string, string) (ringbuf.Route, error) { return route(0), nil }
			r := newTestSet(t, Config{Logs: logs})
			for round := range kind.rounds {
				name := fmt.Sprint("t", round)
				logShow(r, name, entries[:events/2])
				logOpened(r, name, entries[events/2-1].at)
				body := joinAs(t, r, name, Start{After: "5-9"}, Client{Gzip: kind.zipped})
				var got []string
				var reading sync.WaitGroup
				begun := make(chan struct{})
				reading.Go(func() { got = readTo(body, kind.zipped, want[events-1], begun) })
				<-begun
				logReplace(r, name, ringbuf.Position{Epoch: 7}, entries, func(p ringbuf.Place) ringbuf.Route {
					return route(p.At.Seq)
				})
				reading.Wait()
				body.Close(nil)
				logForget(r, name)
				if !slices.Equal(want, got) {
					t.Fatalf("round %d: %d events of %d, the last %q", round, len(got), events, got[len(got)-1])
				}
			}
		})
	}
}

// The log is exchanged while a client's place is looked up. The events that the old one frees are no gap.
func TestLogReplacedUnderAResume(t *testing.T) {
	var calls sync.Mutex // Logs answers between two of its other calls
	logs, isAsked := newFakeLogs(), false
	logs.resume = func(string, string) (ringbuf.Route, error) {
		calls.Lock()
		isAsked = true
		return ringbuf.Route{After: 1}, nil
	}
	r := newTestSet(t, Config{Logs: logs})
	entries := []placed{at(7, 1, "a"), at(7, 2, "b")}
	logShow(r, "t", entries)
	logOpened(r, "t", entries[1].at)
	topic := r.kept("t")

	var isOver atomic.Bool
	var replacing sync.WaitGroup
	defer replacing.Wait()
	defer isOver.Store(true)
	replacing.Go(func() {
		defer isOver.Store(true)
		for i := 0; i < 20_000 && !isOver.Load(); i++ {
			calls.Lock()
			logReplace(r, "t", ringbuf.Position{Epoch: 7}, entries, bySequence)
			calls.Unlock()
		}
	})
	for !isOver.Load() {
		var at atomic.Pointer[beginning]
		topic.findBeginning(Start{After: "7-1"}, &selector{}, &at, func() {})
		if isAsked {
			isAsked = false
			calls.Unlock()
		}
		if b := at.Load(); b.gap != "" || b.cursor.Seq() != 1 {
			t.Fatalf("the client begins after event %d with the gap %q, want 1 and none", b.cursor.Seq(), b.gap)
		}
	}
}

// readTo reads events until one says last, or a gap, and closes begun when it has the first of them.
func readTo(body push.Body, zipped bool, last string, begun chan struct{}) (got []string) {
	text, decoder := func(p []byte) []byte { return p }, sse.Decoder{}
	if zipped {
		text = inflater()
	}
	for e := (sse.Event{}); ; {
		p, _ := body.Next(64)
		for decoder.Feed(text(p)); decoder.Next(&e); {
			switch {
			case !e.Control():
				if got = append(got, strings.Clone(string(e.Data))); len(got) == 1 {
					close(begun)
				}
			case e.Type == sse.TypeGap:
				got = append(got, "gap "+string(e.Data))
			}
			if n := len(got); n > 0 && (got[n-1] == last || strings.HasPrefix(got[n-1], "gap")) {
				return got
			}
		}
	}
}

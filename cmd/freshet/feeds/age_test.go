package feeds

import (
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/ringbuf"
)

func TestRelayPositionAtAnyAge(t *testing.T) {
	idAt := func(at time.Time) string {
		return ringbuf.Position{Epoch: uint64(at.Unix()) << ringbuf.RandomBits}.String()
	}
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)))
		now := time.Now()
		for id, want := range map[string]bool{
			idAt(now): true, idAt(now.AddDate(0, 0, 400)): true, idAt(now.AddDate(30, 0, 0)): true, idAt(now.AddDate(-3, 0, 0)): true,
			"1798675200000-0": false, "match-0": false, "17": false,
		} {
			if _, got := relayPosition(id); got != want {
				t.Errorf("%s is a relay's id: %v, want %v", id, got, want)
			}
		}
	})
}

// feedGoroutines counts those that run a steady feed in the caller's synctest bubble.
func feedGoroutines() (n int) {
	synctest.Wait()
	text := make([]byte, 16<<20)
	stacks := strings.Split(string(text[:runtime.Stack(text, true)]), "\n\n")
	header, _, _ := strings.Cut(stacks[0], "\n")
	bubble := header[strings.Index(header, "synctest bubble"):]
	for _, stack := range stacks {
		if strings.Contains(stack, bubble) && strings.Contains(stack, "(*steadyFeed).run(") {
			n++
		}
	}
	return n
}

func TestRemovedFeedLeavesNoGoroutine(t *testing.T) {
	play(t, `feeds: [{name: f, url: "http://o/", topic: t}]`, func(s *stage) {
		l, p := s.openFor("t", "")
		p.Events(1, 1)
		l.Want("1 1")
		feeds, before := s.feeds.configured.Load(), feedGoroutines()
		s.feeds.use(new(configured))
		if after := feedGoroutines(); before != 1 || after != 0 {
			t.Errorf("%d goroutines with the feed and %d without it, want 1 and 0", before, after)
		}
		s.feeds.use(feeds)
		s.origin.WantRequest("1").Open().Events(2, 2)
		l.Want("2 2")
	})
}

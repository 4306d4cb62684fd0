package agree

import (
	"strings"
	"testing"

	"freshet/ringbuf"
)

// A large topic is held twice while it is merged. Other topics must not pay for that: the values of
// a branch that is not merged yet have no other copy.
func TestMergeDisplacesNoOtherTopic(t *testing.T) {
	const limit = 1 << 20
	for _, order := range []string{"ab", "ba"} {
		s := newScenario(t, "ab", ringbuf.Rule{Limits: Limits{Events: 1000, Keys: 10}})
		x, y, values, ballast := order[:1], order[1:], s.topic, topicRanked("ballast", "ab")
		fill := func(at string, events int) {
			s.topic = ballast
			s.publish(at, strings.Repeat(strings.Repeat("x", 32<<10)+" ", events))
			s.topic = values
		}
		for _, r := range s.relays {
			r.Retain(s.now, r.cfg.Rules, limit)
		}
		fill(x, 18)
		s.publish(x, "j=0")
		s.publish(y, "k=0")
		s.split(x, y)
		fill(x, 1)
		fill(y, 1)
		s.publish(x, "k=1")
		s.publish(y, "k=2")
		saw := s.head(x)
		s.split("ab")
		s.want("viewer of the earlier value", s.resume(x, saw), "k=2 k=2")
		s.wantState("j=0 k=2")
		for name, r := range s.relays {
			if used := r.Usage().Bytes; used > limit {
				t.Errorf("%s holds %d bytes after the merge", name, used)
			}
		}
		fill(x, 40)
		for name, r := range s.relays {
			if used := r.Usage().Bytes; used > limit {
				t.Errorf("%s holds %d bytes after further events", name, used)
			}
		}
	}
}

// A merge puts a gap in the place of evicted events. Then all relays that hold the gap die without a history.
func TestScheduleThatLosesTheGapOfAMerge(t *testing.T) {
	w := newWorld(8005661)
	if failure := w.run(); failure != "" {
		t.Fatal(failure)
	}
	if w.check.lostWithGap == 0 {
		t.Error("the schedule no longer kills the last copy of such a gap: find one that does")
	}
}

// A merge evicts events before they are shown in their new places. Then that log loses a merge too.
func TestEventsEvictedBetweenTwoMerges(t *testing.T) {
	s := newScenario(t, "abcde", smallRing)
	s.publish("a", "first")
	s.publish("c", "second")
	s.split("ab", "cd", "e")
	stayed := s.head("a")
	s.publish("e", "i=1 j=1 k=1 e1")
	visited := s.head("e")
	s.publish("e", "e2 e3 e4 e5 e6 e7 e8")
	s.split("ab", "cde")
	if l := s.log("c"); strings.Contains(scriptOf(l.after(l.base, l.head())), "e2") {
		t.Fatal("the first merge has not evicted e2")
	}
	s.split("ab", "c", "d", "e") // an owner without a standby loses
	s.split("abc", "d", "e")
	s.split("abcde")
	for _, id := range []string{stayed, visited} {
		if got := s.resume("a", id); !strings.HasPrefix(got, "GAP") {
			t.Errorf("a client at %s gets %q, want a gap first", id, got)
		}
	}
	for _, name := range s.names {
		s.relays[name].Open(s.now, s.topic, false)
	}
	s.deliver()
	s.wantState("i=1 j=1 k=1")
}

// The checker must know of such evictions, although no log remembers the events in the end.
func TestScheduleThatEvictsBetweenTwoMerges(t *testing.T) {
	w := newWorld(9913740)
	if failure := w.run(); failure != "" {
		t.Fatal(failure)
	}
	evicted := w.check.evictedUnseen["a"]
	clear(w.check.evictedUnseen)
	for key := range evicted {
		if !w.check.forgotten("a", key) {
			return
		}
	}
	t.Error("the schedule no longer loses the log that evicted such events: find one that does")
}

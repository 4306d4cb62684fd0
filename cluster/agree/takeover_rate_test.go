package agree

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func (s *scenario) countNotices(notice string) int {
	return strings.Count(strings.Join(s.notices, ","), notice)
}

// An owner drops a topic whenever it has it, for no reason, and a subscriber asks for it again.
func TestTakeoversAreBounded(t *testing.T) {
	s := newScenario(t, "abc", smallRing)
	a := s.relays["a"]
	s.relays["b"].Open(s.now, s.topic, false)
	const seconds = 20
	for range seconds * 20 {
		s.pass(50 * time.Millisecond)
		if x := a.topics[s.topic]; x != nil && x.role == owner {
			a.dismissChildren(x)
			a.forgetForAll(x)
		}
	}
	if n := s.countNotices("takeover"); n < seconds || n > takeoverBurst+seconds {
		t.Errorf("%d takeovers in %d s", n, seconds)
	}
	if n := s.countNotices("a delayed"); n < seconds-1 || n > seconds+1 {
		t.Errorf("%d takeovers were reported as delayed", n)
	}
	s.pass(takeoverEvery)
	s.publish("c", "still works")
}

// Clients that poll an empty topic never wait for the limit, and leave nothing behind.
func TestPolledEmptyTopic(t *testing.T) {
	s := newScenario(t, "abc", smallRing)
	b := s.relays["b"]
	const seconds = 30
	for range seconds * 20 {
		b.Open(s.now, s.topic, false)
		s.deliver()
		if b.Inspect(s.topic).Ring == nil {
			t.Fatalf("a client waits after %v", s.notices)
		}
		b.Close(s.now, s.topic, false)
		s.pass(50 * time.Millisecond)
	}
	if n := s.countNotices("takeover"); n > takeoverBurst+seconds {
		t.Errorf("%d takeovers in %d s", n, seconds)
	}
	s.pass(takeoverBurst * takeoverEvery)
	if left := s.relays["a"].Topics(); len(left) > 0 {
		t.Errorf("the owner keeps %v", left)
	}
}

func TestManyTopicsAreNotDelayed(t *testing.T) {
	s := newScenario(t, "a", smallRing)
	r, now := s.relays["a"], s.now
	for i := range 20 * takeoverSlots {
		name := fmt.Sprint("t", i)
		r.Open(now, name, false)
		r.Close(now, name, false)
		if slices.Contains(r.Take().Decisions, Decision(Notice{name, "delayed", ""})) {
			t.Fatalf("%s was delayed", name)
		}
	}
}

func TestSingleRelayHasNoLimit(t *testing.T) {
	r, now := lone(Config{Alone: true, Topics: 1})
	for i := range 10 * takeoverBurst {
		name := fmt.Sprint("t", i%2) // each displaces the other
		r.Publish(now, name, []Entry{{Body: []byte("x")}}, 1)
		if r.Inspect(name).Head != 1 {
			t.Fatalf("publish %d waits", i)
		}
	}
}

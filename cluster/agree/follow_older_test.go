package agree

import (
	"strings"
	"testing"
	"time"

	"freshet/ringbuf"
)

// newEdgeScenario returns hubs and edges in one region. The edges are the last names, and get the state
// first. Six events are published.
func newEdgeScenario(t *testing.T, hubs, edges string) *scenario {
	s := newScenario(t, hubs+edges, ringbuf.Rule{Limits: Limits{Keys: 10}})
	s.edges = edges
	for _, r := range s.relays {
		r.cfg.StateFirst, r.olderPart = true, 20
	}
	s.split(hubs + edges)
	s.publish("a", "k=1 k=2 k=3 k=4 k=5 k=6")
	return s
}

func (s *scenario) open(at string) {
	s.relays[at].Open(s.clock(at), s.topic, false)
	s.pass(200 * time.Millisecond)
}

func (s *scenario) kept(at string) string { return scriptOf(s.log(at).after(0, s.log(at).visible)) }

func isOlderEvents(m Message) bool { return PriorityOf(m) == PriorityBackfill }

// The owner is lost while the older events are on their way.
func TestOlderEventsComeAfterAFailover(t *testing.T) {
	for role, hubs := range map[role]string{follower: "abc", standby: "ab"} {
		s := newEdgeScenario(t, hubs, "e")
		first := s.log("a").position(1).String()
		var told []bool
		s.onDecision = func(_ string, d Decision) {
			if d, ok := d.(Backfill); ok {
				told = append(told, d.IsPending)
			}
		}
		s.loses = isOlderEvents
		s.open("e")
		s.publish("a", "k=7")
		s.want("the edge's log at first", s.kept("e"), "k=7")

		s.loses = nil
		s.split("a", hubs[1:]+"e")
		s.want("the edge's role", s.relays["e"].topics[s.topic].role.String(), role.String())
		s.want("a resume at the edge", s.resume("e", first), "k=2 k=3 k=4 k=5 k=6 k=7")
		s.wantState("k=7")
		if len(told) != 2 || !told[0] || told[1] {
			t.Errorf("the %v said that older events are pending: %v, want true and then false", role, told)
		}
	}
}

// Owner and standby die. The edge has the newest event, and another relay has the older ones.
func TestATakeoverFromAnEdgeKeepsOlderEvents(t *testing.T) {
	s := newEdgeScenario(t, "abcd", "e")
	s.open("d")
	s.loses = isOlderEvents
	s.open("e")
	s.side["a"] = "abce" // what it sends to d is lost
	s.publish("a", "k=7")
	s.side["a"] = "abcde"
	s.want("the log at d", s.kept("d"), "k=1 k=2 k=3 k=4 k=5 k=6")
	s.want("the log at the edge", s.kept("e"), "k=7")
	s.split("ab", "cde")
	s.want("the new owner's log", s.kept("c"), "k=1 k=2 k=3 k=4 k=5 k=6 k=7")
}

func TestOnlyAnEdgeGetsTheStateFirst(t *testing.T) {
	s := newEdgeScenario(t, "abc", "e")
	s.loses = isOlderEvents
	s.open("c")
	s.want("the log of a relay that may own the topic", s.kept("c"), "k=1 k=2 k=3 k=4 k=5 k=6")
}

// skipAt publishes events that the link to an edge drops, so that the edge skips.
func (s *scenario) skipAt(edge, events string) {
	s.loses = func(m Message) bool { return PriorityOf(m) == PriorityEvents }
	s.publish("a", events)
	s.loses = nil
	parent := s.relays[edge].topics[s.topic].up.parent
	s.relays[parent].Skip(s.clock(parent), edge, s.topic)
	s.deliver()
}

func TestAnEdgeSkipsToTheState(t *testing.T) {
	s := newEdgeScenario(t, "ab", "e")
	s.open("e")
	before := s.head("e")
	s.skipAt("e", "k=7 j=1")
	s.publish("a", "j=2")
	s.want("a resume from before", s.resume("e", before), "GAP j=2")
	s.wantState("j=2 k=7")
	if !strings.Contains(strings.Join(s.notices, ","), "e skip") {
		t.Errorf("no notice of the skip: %q", s.notices)
	}
}

// Without Config.StateFirst, the caller cannot take a Backfill.
func TestNoBackfillUnlessItIsHeeded(t *testing.T) {
	s := newEdgeScenario(t, "ab", "e")
	s.relays["e"].cfg.StateFirst = false
	s.onDecision = func(at string, d Decision) {
		if _, ok := d.(Backfill); ok {
			t.Errorf("%s decides %+v", at, d)
		}
	}
	s.open("e")
	s.skipAt("e", "k=7 j=1")
	s.split("a", "be")
	s.want("the edge's role", s.relays["e"].topics[s.topic].role.String(), standby.String())
	s.wantState("j=1 k=7")
}

// The second edge comes after the skip. It gets the first one's log whole, or the state first.
func TestASkipMarksTheLogAndItsCopies(t *testing.T) {
	for _, since := range []string{"k=8", "k=8 k=9 k=10 k=11 k=12 k=13"} {
		s := newEdgeScenario(t, "ab", "ef")
		s.region = map[string]string{"e": "far", "f": "far"}
		s.split("abef")
		edges := Regional(s.topic, "far", s.members("abef"))
		first, second := edges[0].Name, edges[1].Name
		s.open(first)
		if s.log(first).ring.FollowsSkip() {
			t.Error("the log is marked before any skip")
		}
		s.skipAt(first, "k=7")
		skipped := s.log(first).ring.SkippedAt()
		s.pass(time.Second)
		s.publish("a", since)
		s.open(second)
		for _, edge := range []string{first, second} {
			s.want("the log at "+edge, s.kept(edge), since)
			if !s.log(edge).ring.FollowsSkip() {
				t.Errorf("the log %q at %s is not marked", since, edge)
			}
			if at := s.log(edge).ring.SkippedAt(); !at.Equal(skipped) {
				t.Errorf("the log %q at %s has skipped at %v, want %v", since, edge, at, skipped)
			}
		}
	}
}

func TestAnEdgeCompletesAShortLogFromItsDisk(t *testing.T) {
	for _, hasSkipped := range []bool{false, true} {
		s := newEdgeScenario(t, "ab", "e")
		s.loses = isOlderEvents
		s.open("e")
		if hasSkipped {
			s.skipAt("e", "j=1")
		}
		s.publish("a", "k=7")
		s.connect("ab", "e")
		s.start("e")
		s.relays["e"].cfg.StateFirst = true
		if s.log("e").base < 6 {
			t.Fatalf("the disk has %q, want a short log", s.kept("e"))
		}
		s.loses = nil
		s.connect("abe")
		s.open("e")
		s.publish("a", "k=8")
		s.want("the edge's log", s.kept("e"), s.kept("a"))
	}
}

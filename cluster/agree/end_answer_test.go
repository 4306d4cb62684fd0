package agree

import (
	"slices"
	"testing"
	"time"
)

var endingKinds = map[string]Kind{"end": End, "erase": Erase, "last event": Last}

// endAt publishes an entry that ends the topic. It returns the relay's Over and Answer decisions,
// which grow as the scenario goes on.
func (s *scenario) endAt(at string, kind Kind) *[]string {
	var decided []string
	s.onDecision = func(relay string, d Decision) {
		if relay != at {
			return
		}
		switch d := d.(type) {
		case Over:
			if d.Erased == (kind == Erase) {
				decided = append(decided, "over")
			}
		case Answer:
			decided = append(decided, "answer")
		}
	}
	s.ticket++
	s.relays[at].Publish(s.clock(at), s.topic, []Entry{{Kind: kind, Body: []byte("last")}}, s.ticket)
	s.deliver()
	return &decided
}

func (s *scenario) wantDecided(got *[]string, outcome Outcome, want ...string) {
	s.t.Helper()
	if !slices.Equal(*got, want) || s.answer.Outcome != outcome {
		s.t.Errorf("decided %q with outcome %d, want %q with %d", *got, s.answer.Outcome, want, outcome)
	}
}

// newRegionalScenario has the owner a, its follower b, the standby c, and d in the standby's region.
func newRegionalScenario(t *testing.T) *scenario {
	s := newScenario(t, "abcd", smallRing)
	s.setRegions("ab", "cd")
	s.split("abcd")
	s.publish("a", "first")
	s.publish("b", "second")
	return s
}

// followStandby opens the topic at d.
func (s *scenario) followStandby() {
	s.t.Helper()
	s.relays["d"].Open(s.now, s.topic, false)
	s.pass(time.Second)
	s.want("the parent of d", s.relays["d"].topics[s.topic].up.parent, "c")
}

func TestAnswerFollowsTheEnd(t *testing.T) {
	roles := map[string]string{"owner": "a", "follower": "b", "standby": "c", "regional follower": "d"}
	for name, kind := range endingKinds {
		t.Run(name+"/alone", func(t *testing.T) {
			s := newScenario(t, "a", smallRing)
			s.publish("a", "first")
			s.wantDecided(s.endAt("a", kind), Committed, "over", "answer")
		})
		for role, at := range roles {
			t.Run(name+"/"+role, func(t *testing.T) {
				s := newRegionalScenario(t)
				s.followStandby()
				s.wantDecided(s.endAt(at, kind), Committed, "over", "answer")
			})
		}
	}
}

func TestAnswerFollowsTheErasureOfAnEndedTopic(t *testing.T) {
	s := newRegionalScenario(t)
	s.endAt("b", End)
	s.wantDecided(s.endAt("b", Erase), Committed, "over", "answer")
}

// The topic has ended already, but the parent of d fails before it passes that on.
func TestAnswerWaitsForAnotherParent(t *testing.T) {
	s := newRegionalScenario(t)
	s.followStandby()
	s.side["c"] = "abc" // its messages to d are lost
	s.endAt("a", End)
	decided := s.endAt("d", End)
	s.split("abd", "c")
	s.wantDecided(decided, Ended, "over", "answer")
}

func TestAnswerComesLateIfTheEndDoesNotArrive(t *testing.T) {
	s := newRegionalScenario(t)
	s.followStandby()
	s.side["c"] = "abc" // its messages to d are lost
	decided := s.endAt("d", End)
	s.pass(s.relays["d"].cfg.Patience)
	s.wantDecided(decided, Committed, "answer")
}

// A relay without a copy answers at once. It must not get the topic from a parent that is behind.
func TestRelayWithoutACopyFindsTheEnd(t *testing.T) {
	s := newScenario(t, "abcd", smallRing)
	s.setRegions("a", "b", "cd")
	s.split("abcd")
	s.publish("a", "first")
	s.publish("c", "second")
	s.side["a"] = "abd" // its messages to c are lost
	decided := s.endAt("d", End)
	s.relays["d"].Open(s.now, s.topic, false)
	s.deliver()
	s.wantDecided(decided, Committed, "answer", "over")
}

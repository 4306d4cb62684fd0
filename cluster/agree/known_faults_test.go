package agree

import (
	"strings"
	"testing"
	"time"

	"freshet/ringbuf"
)

// Each test here scripts a remote fault that releases have, and asserts today's wrong outcome. Its comment
// names the line in docs/reference/edge-cases.md. Whoever mends the fault removes that line, and turns the
// test into one of the right outcome.

var roomyRing = ringbuf.Rule{Limits: Limits{Events: 100, Keys: 100}}

// pullNamed commits events of a feed with ids, separated by blanks.
func (s *scenario) pullNamed(at, events string) {
	for text := range strings.FieldsSeq(events) {
		e := scripted(text)
		e.Feed = FeedMark{Name: theFeed, Epoch: 1, Pull: 1, Named: true}
		s.commit(at, e)
	}
}

// "Events that come twice, or not at all": "Ambiguous id", for a viewer from a third side.
func TestKnownFaultViewerFromAThirdSideMissesAnEventBehindItsGap(t *testing.T) {
	s := newScenario(t, "abc", roomyRing)
	s.publish("b", "first")
	s.publish("c", "second")
	s.split("ac", "b")
	s.publish("a", "missed")
	s.split("a", "b", "c")
	s.pullNamed("b", "fed#1")
	s.publish("a", "other")
	s.pullNamed("a", "fed#1")
	s.pullNamed("c", "fed#1")
	s.split("ac", "b")

	// The viewer has read up to id 1 at b. The relay c replays only from where it parted from a.
	s.want("the viewer's events at c", s.resume("c", "1"), "GAP other")
	place := s.head("c")
	s.split("abc")
	s.want("the viewer's events after the merge", s.resume("c", place), "")
	if log := s.tailOf("c", 0); !strings.Contains(log, "missed") {
		t.Errorf("the merged log is %q, want the missed event in it", log)
	}
}

// "During and after a partition": "A key expired during overlapping partitions".
func TestKnownFaultMergeRestatesAnExpiredValue(t *testing.T) {
	rule := roomyRing
	rule.KeyTTL = time.Minute
	s := newScenario(t, "abcd", rule)
	s.publish("c", "first")
	s.split("acd", "b")
	s.publish("a", "k=shared#1 k=expired")
	s.pass(30 * time.Second)
	s.publish("b", "k=other k=shared#1")
	s.split("ad", "bc") // c takes the value to the other side, before it expires
	s.pass(25 * time.Second)
	s.want("the events at a", s.tailOf("a", 0), "first k=shared#1 k=expired -k=expired")

	// The versions form a circle. "other" beats the expiry by the clock, "shared" beats "other" by
	// the order at b, and "expired" beats "shared" by the order at a.
	s.relays["d"].Open(s.now, s.topic, false)
	s.split("abcd")
	s.wantState("k=expired")
	s.pass(rule.KeyTTL)
	s.wantState("")
}

// "Crashes and limits": "A relay that was alone dies, and the topic ends".
func TestKnownFaultEndedTopicLosesALoneRelaysEventWithoutAGap(t *testing.T) {
	for _, c := range []struct {
		ends bool
		want string
	}{{false, "first lone#1"}, {true, "first"}} {
		s := newScenario(t, "abc", roomyRing)
		s.publish("b", "first")

		// The owner has appended the event when it is paused, and its standby has not got it.
		e := scripted("lone#1")
		e.Key = KeyOf(e.ID)
		s.relays["a"].Publish(s.now, s.topic, []Entry{e}, 0)
		s.relays["a"].Take()
		s.connect("b", "c")
		s.names = []string{"b", "c"}
		s.pass(10 * time.Second)

		s.publish("c", "lone#1") // the publisher's retry is acknowledged
		if c.ends {
			s.commit("b", Entry{Kind: End})
		}
		s.relays["c"], s.disks["c"] = nil, disk{}
		s.start("c")

		s.names = []string{"a", "b", "c"}
		s.relays["a"].LinkDown(s.now, "b")
		s.relays["a"].LinkDown(s.now, "c")
		s.side["a"] = "a"
		s.split("abc")
		s.want("the events", s.tailOf("b", 0), c.want)
	}
}

// "During and after a partition": "A viewer read on a side whose relays then died".
func TestKnownFaultViewerFromADeadSideMissesAnExpiry(t *testing.T) {
	rule := roomyRing
	rule.KeyTTL = time.Minute
	s := newScenario(t, "abc", rule)
	s.publish("c", "k=old")
	s.split("ac", "b")
	s.pullNamed("a", "fed#1")
	s.pass(rule.KeyTTL + time.Second)
	s.pullNamed("b", "fed#1")
	s.want("the events at b", s.tailOf("b", 0), "k=old -k=old fed#1")

	// The viewer has read up to id 1 on the other side, of which b never hears again.
	s.want("the viewer's events at b", s.resume("b", "1"), "")
}

// "Events that come twice, or not at all": "It stays away until its side of a partition has evicted its last event".
func TestKnownFaultViewerWhoseLastEventWasEvictedMissesTheOtherSide(t *testing.T) {
	s := newScenario(t, "abc", ringbuf.Rule{Limits: Limits{Events: 4, Keys: 100}})
	s.publish("c", "first")
	s.split("ab", "c")
	s.publish("a", "missed")
	s.pullNamed("c", "fed#1") // the viewer reads up to here, and leaves
	s.pullNamed("c", "fed#2 fed#3 fed#4 fed#5")
	s.split("abc")

	// The merge has not brought id 1, so a takes it for new when its feed gets that far.
	s.pullNamed("a", "fed#1")
	s.publish("a", "last")
	s.want("the viewer's events at a", s.resume("a", "1"), "last")
}

// "Events that come twice, or not at all": "The source reuses its id after the topic's owner has evicted it".
func TestKnownFaultViewerResumesAtAnIDThatWasReusedAfterItsEviction(t *testing.T) {
	s := newScenario(t, "ab", ringbuf.Rule{Limits: Limits{Events: 4, Keys: 100}})
	s.pullNamed("a", "seen#1 missed#2 missed#3 missed#4 missed#5 other#1 last#6")
	s.want("the events of a viewer who has seen only the first", s.resume("b", "1"), "last#6")
}

// "During and after a partition": "A topic's owner dies during the merge".
func TestKnownFaultRestatementDiesWithTheOwner(t *testing.T) {
	s := newScenario(t, "abc", roomyRing)
	s.publish("c", "first")
	s.split("ab", "c")
	s.publish("a", "k=old")
	s.pullNamed("a", "k=new#1")
	s.pullNamed("c", "k=new#1") // the viewer reads up to here
	place := s.head("c")

	// The relay c learns where its event stands before the restated value is committed.
	s.loses = func(m Message) bool { _, isAppend := m.(Append); return isAppend }
	s.connect("abc")
	for s.log("c").visible < 3 && s.now.Sub(epochStart) < time.Hour {
		s.pass(10 * time.Millisecond)
	}
	s.want("the viewer's events", s.resume("c", place), "k=old")
	place = s.head("c")
	s.split("bc")
	s.loses = nil
	s.pass(time.Minute)
	s.want("its events after the owner's death", s.resume("c", place), "")
	s.want("the events at c", s.tailOf("c", 0), "first k=old k=new#1")
}

// "Events that come twice, or not at all": "Restated value", after a pause.
func TestKnownFaultWokenOwnerCausesARestatement(t *testing.T) {
	s := newScenario(t, "abcd", roomyRing)
	s.publish("d", "first")
	s.side["a"] = "" // a is paused
	s.connect("bcd")
	s.names = []string{"b", "c", "d"}
	s.pass(3 * time.Second)
	s.publish("d", "k=1 k=2")

	// a wakes, and d follows it before it has heard of the new owner. So d offers it the newer events.
	s.names = []string{"a", "b", "c", "d"}
	s.relays["a"].LinkDown(s.now, "b")
	s.side["a"] = "acd"
	s.loses = func(m Message) bool {
		switch m.(type) {
		case Enlist, Refuse:
			return true
		}
		return false
	}
	s.connect("abcd")
	parent := s.relays["d"].topics[s.topic].up.parent
	s.relays["d"].topics[s.topic].unlearnOwner("b")
	s.transmit(parent, "d", Reset{Topic: Topic(s.topic)})
	s.pass(500 * time.Millisecond)
	s.loses = nil
	s.pass(10 * time.Second)
	s.want("the events", s.tailOf("d", 0), "first k=1 k=2 k=2")
}

// "Crashes and limits": "A region's first copy of a topic takes over a second".
func TestKnownFaultSlowCopyBringsATopicIntoARegionTwice(t *testing.T) {
	s := newScenario(t, "abcd", roomyRing)
	s.setRegions("ab", "cd")
	s.edges = "cd"
	s.split("abcd")
	s.publish("a", "k=1")

	s.loses = func(m Message) bool {
		_, isCopy := m.(Begin)
		return isCopy
	}
	s.relays["c"].Open(s.now, s.topic, false)
	s.relays["d"].Open(s.now, s.topic, false)
	s.pass(900 * time.Millisecond)
	s.loses = nil
	s.pass(500 * time.Millisecond)
	followers := func() int { return len(s.relays["a"].topics[s.topic].children) }
	if got := followers(); got != 2 {
		t.Errorf("%d edges follow the owner, want both", got)
	}
	s.wantState("k=1")
	s.pass(time.Minute)
	if got := followers(); got != 1 {
		t.Errorf("later, %d edges follow the owner, want one", got)
	}
}

// "Events that come twice, or not at all": "A viewer changes relays while it catches up after a partition".
func TestKnownFaultLateCopyRepeatsTheEventsOfALostBranch(t *testing.T) {
	s := newScenario(t, "abcd", roomyRing)
	s.publish("c", "first")
	s.relays["a"], s.disks["a"] = nil, disk{}
	s.load("a")
	s.split("bcd")

	// The new owner's epoch gets its only event on the side that loses. At c it stays empty.
	s.loses = func(Message) bool { return true }
	s.commit("b", scripted("k=seen"))
	s.loses = nil
	s.split("b", "cd")
	left := s.head("b")
	s.publish("c", "one k=two")
	s.split("bcd")

	// A copy learns epochs from their events, so it lacks the empty one.
	s.edges = "a"
	s.split("abcd")
	s.relays["a"].Open(s.now, s.topic, false)
	s.pass(time.Second)

	midway := s.log("c").position(2).String() + "~" + left
	s.want("the events at a of a viewer who comes straight from b", s.resume("a", left), "one k=two k=two")
	s.want("those at c, after one event of the merged log", s.resume("c", midway), "k=two k=two")
	s.want("those at a", s.resume("a", midway), "k=two k=seen k=two")
}

// "During and after a partition": "A value expired on both sides".
func TestKnownFaultViewerEndsOnTheOtherSidesExpiry(t *testing.T) {
	rule := roomyRing
	rule.KeyTTL = time.Minute
	s := newScenario(t, "abcde", rule)
	s.publish("c", "k=old")
	s.split("ab", "cde")
	s.pass(rule.KeyTTL)
	s.publish("a", "k=new")
	s.want("the viewer's events at a", s.tailOf("a", 0), "k=old -k=old k=new")
	s.publish("c", "one two three")
	s.want("the events at c", s.tailOf("c", 0), "k=old -k=old one two three")

	// The viewer moves to c, where it gets the removal again.
	s.want("the viewer's events at c", s.resume("c", s.head("a")), "k=old one two three")
	place := s.head("c") + "~" + s.head("a")
	s.split("abcde")
	s.want("the merged events", s.tailOf("c", 0), "k=old -k=old one two three k=new")
	s.want("the viewer's events after the merge", s.resume("c", place), "")
}

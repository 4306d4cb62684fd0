package agree

import (
	"strings"
	"testing"
	"time"

	"freshet/ringbuf"
)

var fewKeys = ringbuf.Rule{Limits: Limits{Events: 32, Keys: 4}}

// offerSnapshot hands a snapshot to a relay, and delivers nothing.
func (s *scenario) offerSnapshot(at, key, items string) {
	var entries []Entry
	for text := range strings.FieldsSeq(items) {
		entries = append(entries, scripted(text))
	}
	var name Key
	if key != "" {
		name = KeyOf(key)
	}
	s.answer = Result{Outcome: Timeout}
	s.relays[at].Open(s.clock(at), s.topic, false)
	s.relays[at].PublishSnapshot(s.clock(at), s.topic, name, entries, 1)
}

// snapshot returns the events that a snapshot causes.
func (s *scenario) snapshot(at, key, items string) string {
	from := s.log(at).visible
	s.offerSnapshot(at, key, items)
	s.pass(time.Second)
	return s.tailOf(at, from)
}

func TestSnapshotPublishesTheDifference(t *testing.T) {
	s := newScenario(t, "ab", fewKeys)
	s.publish("b", "a=1 b=1 c=1 .")
	s.want("changes, then removals", s.snapshot("b", "", "a=1 b=0 d=1 b=2"), "d=1 b=2 -c=1")
	s.want("unchanged", s.snapshot("b", "", "a=1 b=2 d=1"), "")
	s.want("room first", s.snapshot("a", "", "e=1#x f=1 a=1"), "-b=2 -d=1 e=1#x f=1")
	s.want("an id deduplicates nothing", s.snapshot("a", "", "a=1")+" "+s.snapshot("a", "", "e=1#x a=1"), "-e=1 -f=1 e=1")
	s.want("empty", s.snapshot("b", "", "z="), "-a=1 -e=1")
	s.wantState("")
}

func TestSnapshotIsRepeatedSafely(t *testing.T) {
	s := newScenario(t, "ab", fewKeys)
	s.publish("b", "a=1")
	s.want("first", s.snapshot("b", "key", "b=1 c=1"), "b=1 c=1 -a=1")
	s.publish("a", "b=2 d=1")
	s.split("a", "b")
	s.want("after a failover", s.snapshot("b", "key", "b=1 c=1"), "")
	if s.snapshot("b", "key", "b=1"); s.answer.Outcome != Conflict {
		t.Errorf("another snapshot under the key: %+v", s.answer)
	}
	s.wantState("b=2 c=1 d=1")
}

func TestUnchangedSnapshotIsRepeatedSafely(t *testing.T) {
	for state, items := range map[string]string{"a=1": "a=1", "": "any="} {
		rule := byVersion
		rule.VersionFor = time.Millisecond // so that only the publish key protects the newer values
		s := newScenario(t, "ab", rule)
		s.relays["b"].Open(s.now, s.topic, false)
		s.publish("b", state)
		s.want("first", s.snapshot("b", "key", items), "")
		s.publish("a", "a=2 b=1")
		s.want("a late attempt", s.snapshot("b", "key", items), "")
		s.split("a", "b")
		s.want("after a failover", s.snapshot("b", "key", items), "")
		s.wantState("a=2 b=1")
	}
}

func TestLateSnapshotKeepsAGoalWithoutVersions(t *testing.T) {
	for name, score := range map[string]func(*scenario){
		"an event":          func(s *scenario) { s.publish("a", "a=2") },
		"the next snapshot": func(s *scenario) { s.snapshot("a", "next", "a=2") },
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario(t, "ab", fewKeys)
			s.publish("b", "a=1")
			s.want("the retry", s.snapshot("a", "key", "a=1"), "")
			score(s)
			s.snapshot("b", "key", "a=1")
			s.wantState("a=2")
			s.split("a", "b")
			s.want("after a failover", s.snapshot("b", "key", "a=1"), "")
			s.wantState("a=2")
		})
	}
}

func TestRepeatDoesNotProlongAnUnchangedSnapshot(t *testing.T) {
	s := newScenario(t, "ab", fewKeys)
	age := s.relays["a"].cfg.KeyAge
	s.publish("b", "a=1")
	s.snapshot("b", "key", "a=1")
	s.publish("b", "a=2")
	s.pass(age * 3 / 4)
	s.want("remembered", s.snapshot("b", "key", "a=1"), "")
	s.pass(age / 2)
	s.want("forgotten", s.snapshot("b", "key", "a=1"), "a=1")
}

func TestKeyOfUnchangedSnapshotIsFreeWithoutVersions(t *testing.T) {
	s := newScenario(t, "ab", fewKeys)
	for _, state := range []string{"a=1", "a=2"} {
		s.publish("b", state)
		s.want("unchanged", s.snapshot("b", "key", state), "")
	}
	s.publish("b", "a=3")
	s.want("a repeat of the second", s.snapshot("b", "key", "a=2"), "")
	s.want("other content", s.snapshot("b", "key", "a=4"), "a=4")
}

func TestKeyOfUnchangedSnapshotIsTakenWithVersions(t *testing.T) {
	s := newScenario(t, "ab", byVersion)
	s.publish("b", "a=1")
	s.snapshot("b", "key", "a=1")
	s.snapshot("b", "key", "a=2")
	if s.answer.Outcome != Conflict {
		t.Errorf("other content got %+v, want a conflict", s.answer)
	}
}

func TestSnapshotsWithoutVersionsLeaveRoomForOthers(t *testing.T) {
	s := newScenario(t, "ab", fewKeys)
	s.publish("b", "a=1")
	s.snapshot("b", "first", "a=1")
	for name, r := range s.relays {
		if r.unchangedSnapshots != (dropBudget{}) || r.droppedEvents != (dropBudget{}) {
			t.Errorf("%s has used a budget of the topics with versions", name)
		}
		if got, want := r.unversionedSnapshots.left, mostUnversionedSnapshots-1; got != want {
			t.Errorf("%s has room for %d more snapshots, want %d", name, got, want)
		}
	}
}

func TestSnapshotsWithoutVersionsAreBounded(t *testing.T) {
	for want, s := range map[int]*scenario{1: newScenario(t, "ab", fewKeys), 2: newScenario(t, "ab", byVersion)} {
		s.publish("b", "a=1")
		s.snapshot("b", "first", "a=1")
		for _, r := range s.relays {
			r.unversionedSnapshots.left = 0
		}
		s.snapshot("b", "second", "a=1")
		for _, name := range s.names {
			if got := s.log(name).drops().len(); got != want {
				t.Errorf("%s remembers %d snapshots, want %d", name, got, want)
			}
		}
	}
}

func TestConcurrentSnapshotsDoNotMix(t *testing.T) {
	s := newScenario(t, "ab", fewKeys)
	s.publish("b", "a=1")
	s.offerSnapshot("a", "", "b=1")
	s.offerSnapshot("b", "", "a=1 c=1")
	s.pass(time.Second)
	s.wantState("a=1 c=1")
}

func TestSnapshotRepairsAPartialState(t *testing.T) {
	for _, c := range []struct{ items, events, state string }{
		{"c=1 d=1 e=1", "-b=1 GAP RESET c=1 d=1 e=1", "c=1 d=1 e=1"},
		{"z=", "-b=1 -c=1 -d=1 -e=1 GAP RESET", ""},
		{"a=1 b=1 c=1 d=1 e=1", "GAP RESET a=1 b=1 c=1 d=1 e=1", "PARTIAL b=1 c=1 d=1 e=1"},
	} {
		s := newScenario(t, "ab", fewKeys)
		s.publish("b", "a=1 b=1 c=1 d=1 e=1")
		s.wantState("PARTIAL b=1 c=1 d=1 e=1")
		s.want(c.items, s.snapshot("b", "", c.items), c.events)
		s.wantState(c.state)
		s.publish("a", evictAll+evictAll+evictAll+evictAll)
		s.start("a")
		s.start("b")
		s.split("ab")
		s.wantState(c.state)
	}
}

func TestSnapshotRepairsOutdatedValues(t *testing.T) {
	s := newScenario(t, "a", fewKeys)
	s.publish("a", "a=1")
	s.commit("a", Entry{Kind: Gap, Body: ringbuf.Gap{Reason: ringbuf.GapOrigin}.Body()})
	s.want("events", s.snapshot("a", "", "a=1"), "GAP RESET a=1")
	s.want("again", s.snapshot("a", "", "a=1"), "")
}

func TestSnapshotKeepsKeysAlive(t *testing.T) {
	s := newScenario(t, "a", minuteTTL)
	s.publish("a", "a=1")
	for range 6 {
		s.pass(20 * time.Second)
		s.snapshot("a", "", "a=1")
	}
	s.want("events", s.tailOf("a", 0), "a=1 a=1 a=1 a=1")
}

// An owner that was replaced without knowing it has compared the snapshot with an old state.
func TestFencedOwnerDropsTheDifference(t *testing.T) {
	s := newScenario(t, "abc", fewKeys)
	s.publish("c", "a=1 b=1")
	s.side["a"] = "" // a is paused
	s.connect("bc")
	s.names = []string{"b", "c"}
	s.pass(3 * time.Second)
	s.publish("b", "a=2 b= c=1")
	from := s.log("c").visible
	s.offerSnapshot("a", "", "a=2")
	s.names = []string{"a", "b", "c"}
	s.split("abc")
	s.want("events", s.tailOf("c", from), "-c=1")
	s.wantState("a=2")
}

// Whichever side survives, no viewer discards a value that it does not get again, unless it is told.
func TestRepairDuringAPartition(t *testing.T) {
	for _, order := range []string{"ab", "ba"} {
		s, x, y := newScenario(t, "ab", fewKeys), order[:1], order[1:]
		s.publish(x, "a=1 b=1 c=1 d=1 e=1")
		s.publish(y, ".")
		s.split(x, y)
		s.snapshot(x, "", "e=1")
		s.publish(y, "e=2")
		s.publish(y, "c= f=1")
		sawY := s.head(y)
		s.split("ab")
		got := s.resume(x, sawY)
		if s.log(x).newestReset() == 0 {
			s.wantState("PARTIAL e=2 f=1")
			continue
		}
		s.wantState("e=2 f=1")
		if _, after, _ := strings.Cut(got, "GAP GAP"); !strings.Contains(after, "f=1") || !strings.Contains(after, "e=2") {
			t.Errorf("%s: the viewer of the other side got %q", order, got)
		}
	}
}

func TestSnapshotWaitsForAnOlderOwner(t *testing.T) {
	s := newScenario(t, "ab", fewKeys)
	s.publish("b", "a=1")
	s.relays["b"].Negotiated("a", Protocol2) // and it declares no features
	s.want("events", s.snapshot("b", "", "b=1"), "")
	s.relays["b"].Declared("a", SupportedFeatures())
	s.pass(time.Second)
	s.wantState("b=1")
}

package agree

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"freshet/ringbuf"
)

// leadingNumber takes the number after the "=" of a scripted event for its version: 5 in "k=5a".
type leadingNumber struct{}

var afterEquals = regexp.MustCompile(`=(\d+)`)

func (leadingNumber) Compare(a, b []byte) (int, bool) {
	x, y := afterEquals.FindSubmatch(a), afterEquals.FindSubmatch(b)
	if x == nil || y == nil {
		return 0, false
	}
	m, _ := strconv.Atoi(string(x[1]))
	n, _ := strconv.Atoi(string(y[1]))
	return cmp.Compare(m, n), true
}

var byVersion = ringbuf.Rule{Limits: Limits{Events: 32, Keys: 4}, Version: leadingNumber{}, VersionFor: time.Minute}

var evictVersions = strings.Repeat(evictAll, 4)

func withTTL(ttl time.Duration) ringbuf.Rule {
	rule := byVersion
	rule.KeyTTL = ttl
	return rule
}

// stream publishes events at once, numbered from 1 under a key.
func (s *scenario) stream(at, key, events string) Result {
	var entries []Entry
	for i, text := range strings.Fields(events) {
		e := scripted(text)
		e.Key, e.Number = KeyOf(key), uint64(i+1)
		entries = append(entries, e)
	}
	s.answer = Result{Outcome: Timeout}
	s.relays[at].Publish(s.clock(at), s.topic, entries, 1)
	s.pass(time.Second)
	return s.answer
}

func TestOutdatedEventsAreDropped(t *testing.T) {
	for _, c := range []struct {
		name, events, want string
		unversioned        uint64
	}{
		{"lower", "k=2 k=1 j=1 k=3", "k=2 j=1 k=3", 0},
		{"equal", "k=2a k=2b", "k=2a k=2b", 0},
		{"lower removal", "k=2 -k=1", "k=2", 0},
		{"removal beats its value", "k=2 -k=2 k=2 k=1 -k=2", "k=2 -k=2 -k=2", 0},
		{"removal comes first", "-k=2 k=1", "-k=2", 0},
		{"created again", "k=2 -k=3 k=4", "k=2 -k=3 k=4", 0},
		{"no version", "j=x k=2 k=x k=1", "j=x k=2 k=x k=1", 2},
		{"no key", "k=2 . k=1 .", "k=2 . .", 0},
	} {
		for _, how := range []string{"singly", "streamed"} {
			t.Run(c.name+"/"+how, func(t *testing.T) {
				s, count := newScenario(t, "ab", byVersion), uint64(len(strings.Fields(c.events)))
				if how == "singly" {
					s.publish("b", c.events)
				} else if res := s.stream("b", "key", c.events); res.Count != count || res.Fresh != count {
					t.Errorf("the answer is %+v, want %d events", res, count)
				}
				s.want("events", s.tailOf("b", 0), c.want)
				if got := s.relays["a"].Usage(); got.Outdated != count-s.log("a").visible || got.Unversioned != c.unversioned {
					t.Errorf("the counts are %+v", got)
				}
			})
		}
	}
}

func TestProtectionOutlastsEvictionAndRestart(t *testing.T) {
	s := newScenario(t, "ab", byVersion)
	s.publish("b", "k=5 -j=5"+evictVersions)
	s.start("a")
	s.start("b")
	s.split("a", "b")
	s.publish("b", "k=4 j=4")
	s.wantState("k=5")
}

func TestCounterStartsAgain(t *testing.T) {
	s := newScenario(t, "a", byVersion)
	s.publish("a", "k=900 -j=900")
	s.pass(58 * time.Second)
	s.publish("a", "k=1 j=1")
	s.wantState("k=900")
	s.pass(2 * time.Second)
	s.publish("a", "k=3 j=3 k=2")
	s.wantState("j=3 k=3")

	s.skew["a"] = time.Hour
	s.publish("a", "k=900")
	s.skew["a"] = 0 // the clock is corrected
	s.start("a")
	s.publish("a", "k=4")
	s.wantState("j=3 k=4")
}

func TestExpiredKeyReturnsUnchanged(t *testing.T) {
	s := newScenario(t, "a", withTTL(40*time.Second))
	s.publish("a", "k=5 j=5")
	s.pass(41 * time.Second)
	s.publish("a", "k=5 j=4")
	s.wantState("k=5")
	s.pass(20 * time.Second) // the expiry has not renewed the protection
	s.publish("a", "j=1")
	s.wantState("j=1 k=5")
}

func TestDropIsRememberedForRetries(t *testing.T) {
	for name, sides := range map[string][][]string{
		"same owner":    nil,
		"standby":       {{"a", "bc"}},
		"later standby": {{"b", "ac"}, {"a", "b", "c"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario(t, "abc", byVersion)
			s.publish("c", "k=5 k=4#single")
			s.stream("c", "stream", "k=3 j=1 k=2")
			s.snapshot("c", "snapshot", "k=1 j=1")
			for _, split := range sides {
				s.split(split...)
			}
			s.pass(time.Minute)

			retry := scripted("k=4#single")
			retry.Key = KeyOf("single")
			if res := s.commit("c", retry); res.Outcome != Duplicate || !res.Outdated || res.Position.String() != s.head("c") {
				t.Errorf("the retry got %+v", res)
			}
			retry.Body = scripted("k=6").Body
			if res := s.commit("c", retry); res.Outcome != Conflict {
				t.Errorf("another event under the key got %+v", res)
			}
			if res := s.stream("c", "stream", "k=3 j=1 k=2 j=2"); res.Fresh != 1 || res.Count != 4 || res.Outdated {
				t.Errorf("the resumed stream got %+v", res)
			}
			s.snapshot("c", "snapshot", "k=1 j=1")
			s.want("events", s.tailOf("c", 0), "k=5 j=1 j=2")

			s.pass(2 * time.Minute)
			for _, name := range s.names {
				if left := s.log(name).drops().len(); left > 0 {
					t.Errorf("%s still remembers %d drops", name, left)
				}
			}
		})
	}
}

func TestDropsAreBounded(t *testing.T) {
	rule := byVersion
	rule.Events, rule.VersionFor = 4096, time.Hour
	s := newScenario(t, "ab", rule)
	s.publish("a", "k=5")
	for i := range mostDrops/1000 + 1 {
		s.stream("a", fmt.Sprint(i), strings.Repeat("k=1 ", 1000))
	}
	for _, name := range s.names {
		if got := s.log(name).drops().len(); got != mostDrops {
			t.Errorf("%s remembers %d drops, want %d", name, got, mostDrops)
		}
	}
	s.pass(3 * time.Minute)
	s.publish("a", "k=1")
	s.snapshot("a", "", "k=5")
	if got := s.log("a").drops().len(); got != 1 {
		t.Errorf("later, a drop and a snapshot without a key leave %d records, want 1", got)
	}
}

func TestDropEndsWithItsWithdrawnCause(t *testing.T) {
	s := newScenario(t, "abc", byVersion)
	s.publish("c", "k=1")
	s.side["a"] = "" // nothing that a sends arrives
	s.connect("bc")
	s.offerSnapshot("a", "", "k=5")
	s.pass(100 * time.Millisecond)
	s.stream("a", "key", "k=4")
	s.pass(8 * time.Second)
	s.split("abc")
	s.pass(20 * time.Second)
	if s.relays["a"].topics[s.topic].role != owner || s.log("a").drops().len() != 1 {
		t.Fatal("a should own the topic again, with the record of a drop")
	}
	s.wantState("k=1")
	s.stream("a", "key", "k=4")
	s.wantState("k=4")
}

// An owner that steps down publishes its uncommitted entries again, without the ids that viewers would not get.
func TestRetryOfADropThatLostItsID(t *testing.T) {
	s := newScenario(t, "a", byVersion)
	s.publish("a", "k=5")
	s.stream("a", "key", "k=4")
	if res := s.stream("a", "key", "k=4#id"); res.Outcome != Duplicate {
		t.Errorf("got %+v", res)
	}
}

func TestDropIsNoSignOfLifeButCanEnd(t *testing.T) {
	s := newScenario(t, "ab", byVersion)
	s.publish("b", "k=5")
	before := s.log("b").ring.LastEvent()
	last := scripted("k=4")
	last.Kind, last.Key = Last, KeyOf("last")
	for _, want := range []Outcome{Committed, Duplicate} {
		if res := s.commit("b", last); res.Outcome != want || !res.Outdated {
			t.Errorf("got %+v, want a drop with the outcome %d", res, want)
		}
	}
	if res := s.commit("b", scripted("k=3")); res.Outcome != Ended {
		t.Errorf("after the end: %+v", res)
	}
	if after := s.log("b").ring.LastEvent(); after != before {
		t.Errorf("the last event has moved from %v to %v", before, after)
	}
}

func TestOlderRelaySeesADuplicate(t *testing.T) {
	s := newScenario(t, "ab", byVersion)
	s.old = "b"
	s.publish("b", "k=5")
	if res := s.commit("b", scripted("k=4")); res.Outcome != Duplicate || res.Position.String() != s.head("b") {
		t.Errorf("got %+v", res)
	}
}

func TestVersionsConcernOnlyPublishers(t *testing.T) {
	s := newScenario(t, "a", byVersion)
	s.pull("a", 1, "k=5 k=4 j=x")
	s.publish("a", "k=3")
	s.relays["a"].SetViewOutputs(func(string) bool { return true })
	s.publish("a", "k=2 j=y")
	s.want("events", s.tailOf("a", 0), "k=5 k=4 j=x k=2 j=y")
	if got := s.relays["a"].Usage(); got.Unversioned != 0 {
		t.Errorf("the counts are %+v", got)
	}
}

func TestSnapshotKeepsWhatIsNewer(t *testing.T) {
	s := newScenario(t, "ab", byVersion)
	s.publish("b", "old=1")
	s.pass(time.Minute)
	s.publish("b", "goal=2 new=3 -gone=4 text=x")
	s.want("stale snapshot", s.snapshot("b", "", "goal=1 gone=1 lost=1"), "-old=1 -text=x lost=1")
	s.want("a key that returns unchanged", s.snapshot("b", "", "old=1"), "")
	s.want("listed removals", s.snapshot("b", "", "-goal=1 -new=7 any="), "-new=7")
	s.pass(time.Minute)
	s.want("without protection", s.snapshot("b", "", "goal=1 old=1"), "goal=1 old=1 -lost=1")
}

func TestSnapshotsDoNotRenewKeptKeys(t *testing.T) {
	for ttl, want := range map[time.Duration]string{
		0:                "lower=1 -lacked=5",
		30 * time.Second: "-lower=5 -lacked=5 lower=1",
	} {
		s := newScenario(t, "a", withTTL(ttl))
		s.publish("a", "lower=5 lacked=5")
		for range 65 {
			s.snapshot("a", "", "lower=1")
		}
		s.want(fmt.Sprint("with key_ttl ", ttl), s.tailOf("a", 2), want)
	}
}

func TestRepairRestatesKeptKeys(t *testing.T) {
	for _, items := range []string{"a=1 b=1 d=1 f=1", "f=1"} {
		s := newScenario(t, "ab", byVersion)
		s.publish("b", "a=5 b=5 c=5 d=5 e=5 -d=6 -e=6")
		s.wantState("PARTIAL b=5 c=5")
		s.want(items, s.snapshot("b", "", items), "GAP RESET a=5 b=5 c=5 f=1")
		s.wantState("a=5 b=5 c=5 f=1")
	}
}

func TestRepairBringsNoDisplacedKeyBack(t *testing.T) {
	s := newScenario(t, "a", withTTL(5*time.Second))
	s.publish("a", "a=5 b=5 c=5 d=5 e=5")
	s.pass(6 * time.Second)
	s.snapshot("a", "", "f=1")
	s.wantState("f=1")

	s = newScenario(t, "a", byVersion)
	s.publish("a", "a=5 b=5 c=5 d=5 e=5 -d=6 -e=6")
	s.snapshot("a", "", "-a=7 b=5 c=5")
	s.publish("a", "a=6 d=7 e=7 f=7 -d=8 -e=8 -f=8")
	s.snapshot("a", "", "b=5 c=5")
	s.wantState("b=5 c=5")
}

func TestMemoryOfUnchangedSnapshots(t *testing.T) {
	s := newScenario(t, "a", byVersion)
	s.publish("a", "k=5")
	for i := range 20 {
		s.pass(time.Minute)
		s.snapshot("a", fmt.Sprint(i), "k=5")
	}
	if drops := s.log("a").drops(); cap(drops.chunks[0]) > 4*drops.len() {
		t.Errorf("%d records take the room of %d", drops.len(), cap(drops.chunks[0]))
	}
	if left := s.relays["a"].droppedEvents; left != (dropBudget{}) {
		t.Errorf("the snapshots have used the budget of events: %+v", left)
	}
	s.commit("a", Entry{Kind: Erase})
	s.snapshot("a", "19", "k=5")
	if s.answer.Outcome != Ended {
		t.Errorf("a retry after the erasure got %+v", s.answer)
	}
}

func TestKeptKeysCannotHoldAStatePartial(t *testing.T) {
	s := newScenario(t, "a", byVersion)
	s.publish("a", "a=5 b=5 c=5 d=5 e=5")
	for range 65 {
		s.snapshot("a", "", "a=1 b=1")
	}
	s.wantState("a=1 b=1")
}

func TestHigherVersionWinsAMerge(t *testing.T) {
	for _, c := range []struct{ name, earlier, later, want, wantOfFeed string }{
		{"value", "k=3", "k=2", "k=3", "k=2"},
		{"removal", "-k=3", "k=2", "", "k=2"},
		{"lower removal", "k=3", "-k=2", "k=3", ""},
		{"returns unchanged", "-k=2", "k=2", "k=2", "k=2"},
		{"lower again on one side", "k=900 k=x k=2", "k=3", "k=3", "k=3"},
		{"equal", "k=2a", "k=2b", "k=2b", "k=2b"},
		{"no version", "k=3", "k=x", "k=x", "k=x"},
		{"evicted", "k=3" + evictVersions, "k=2" + evictVersions, "k=3", "k=2"},
	} {
		for _, variant := range []string{"ab", "ba", "ab feed", "ba feed"} {
			t.Run(c.name+"/"+variant, func(t *testing.T) {
				s, x, y := newScenario(t, "ab", byVersion), variant[:1], variant[1:2]
				commit, want := s.publish, c.want
				if strings.HasSuffix(variant, "feed") {
					commit, want = func(at, events string) { s.pull(at, 1, events) }, c.wantOfFeed
				}
				commit(x, "k=1")
				s.split(x, y)
				commit(x, c.earlier)
				s.pass(2 * time.Minute)
				commit(y, c.later)
				s.split("ab")
				s.wantState(want)
			})
		}
	}
}

func TestMergeBringsAnEventWhoseRetryWasDropped(t *testing.T) {
	s := newScenario(t, "abc", byVersion)
	s.publish("c", "k=1")
	s.split("ab", "c")
	s.publish("c", "k=2#retried")
	s.publish("a", "k=3 k=2#retried next")
	s.want("the events before the merge", s.tailOf("a", 0), "k=1 k=3 next")

	s.split("abc")
	s.want("the events after it", s.tailOf("a", 0), "k=1 k=3 next k=2#retried k=3")
	s.wantState("k=3")
}

func TestRemovalBeatsItsValueInAMerge(t *testing.T) {
	for _, order := range []string{"ab", "ba"} {
		s, x, y := newScenario(t, "ab", byVersion), order[:1], order[1:]
		s.publish(x, "k=1")
		s.split(x, y)
		s.publish(x, "-k=2")
		s.publish(y, "k=2")
		s.split("ab")
		s.wantState("")
	}
}

func TestGoldenDrops(t *testing.T) {
	for _, golden := range []struct {
		message Message
		bytes   string
	}{
		{Published{Topic: "t", Results: []Result{{}, {Outcome: Duplicate, Outdated: true, dropped: 2}}}, "88017400020000000000000100000000005005010201020000000007"},
		{Append{Topic: "t", drops: []Record{{Key: Key{1}, Value: 2, Time: 3, Kind: Single}}}, "8b0174000000000000000000000000000000511a00170101000000000000000000000000000000000002030100000000001c"},
	} {
		b := AppendMessage(nil, golden.message)
		if got := hex.EncodeToString(b); got != golden.bytes {
			t.Errorf("%T:\n got %s\nwant %s", golden.message, got, golden.bytes)
		}
		if got, err := ParseMessage(b, 0); !reflect.DeepEqual(got, golden.message) {
			t.Errorf("read %+v, %v; want %+v", got, err, golden.message)
		}
	}
}

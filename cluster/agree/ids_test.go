package agree

import (
	"math/rand/v2"
	"strings"
	"testing"

	"freshet/ringbuf"
)

func TestReusedIDSwitchesToPositions(t *testing.T) {
	s := newScenario(t, "ab", smallRing)
	s.pull("a", 1, "1#x 2#y 1#x")
	s.pull("a", 2, "2#y 3#z")
	s.want("after replays", s.resume("a", "x"), "2#y 1 3#z")
	s.pull("a", 2, "4#x 5#w")
	s.want("after a reuse", s.resume("a", "z"), "4 5")

	s.pull("a", 2, evictAll)
	s.split("a", "b")
	s.start("a")
	for name, what := range map[string]string{"a": "after a restart", "b": "after a failover"} {
		s.pull(name, 3, "6#y 7#v")
		s.want(what, s.resume(name, "y"), "GAP . . . . . . 6 7")
	}
}

func TestRelayIDsKeepRetriesSafe(t *testing.T) {
	s := newScenario(t, "ab", ringbuf.Rule{Limits: smallRing.Limits, RelayIDs: true})
	e := Entry{Key: KeyOf("x"), ID: "x", Body: []byte("1")}
	first := s.commit("a", e)
	s.pull("a", 1, "2#y")
	s.pull("a", 2, "2#y 3#z")
	s.want("log", s.resume("a", Position{}.String()), "1 2 3")
	for _, when := range []string{"kept", "evicted"} {
		if res := s.commit("b", e); res != (Result{Outcome: Duplicate, Position: first.Position}) {
			t.Errorf("retry of an event that is %s: %+v, first %+v", when, res, first)
		}
		s.publish("a", evictAll)
	}
	if e.Body = []byte("other"); s.commit("b", e).Outcome != Conflict {
		t.Errorf("other bytes under the id: %+v", s.answer)
	}
}

func TestGapBeforeAPossibleRepeat(t *testing.T) {
	eitherWay(t, "published once", func(s *scenario, x, y string) {
		s.publish(x, "0#before")
		s.split(x, y)
		s.publish(x, "1#x")
		s.publish(y, "2#y")
		s.split("ab")
		s.publish(x, "3#after")
		s.want("id of the partition", s.resume(x, "x"), "GAP 2#y 3#after")
		s.want("id after it", s.resume(x, "after"), "")
		if got := s.resume(x, "before"); strings.Contains(got, "GAP") {
			s.t.Errorf("id before it: %q", got)
		}
	})
}

func TestChangingSidesIsNeverSilent(t *testing.T) {
	for _, c := range []struct {
		name, left, joined string
		resumes, gap       bool
	}{
		{"skips an event", "both#x", "skipped both#x", true, true},
		{"skips nothing", "both#x", "both#x later", true, false},
		{"nobody resumes", "both#x", "skipped both#x", false, false},
		{"one id for two events", "one#x", "other#x", true, true},
	} {
		eitherWay(t, c.name, func(s *scenario, x, y string) {
			s.publish(x, "first")
			s.split(x, y)
			s.publish(x, c.left)
			s.publish(y, c.joined)
			if c.resumes {
				s.resume(y, "x")
			}
			saw := s.head(y)
			s.split("ab")
			if got := s.resume(x, saw); strings.Contains(got, "GAP") != c.gap {
				s.t.Errorf("after the merge the client reads %q, want a gap: %v", got, c.gap)
			}
		})
	}
}

func TestReplayAfterACrashGetsAGap(t *testing.T) {
	for between, want := range map[string]string{"published": "GAP published 2#y 3#z", "": "3#z"} {
		s := newScenario(t, "a", smallRing)
		s.pull("a", 1, "1#x")
		s.start("a") // a client has seen y, which the disk lacks
		s.publish("a", between)
		s.pull("a", 2, "2#y 3#z")
		s.want("after "+between, s.resume("a", "y"), want)
	}
}

func TestResumeRecordForgetsNothingWithinItsBound(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var x resumeRecord
	var added []Position
	for range 4 * maxResumeRanges {
		p := pos(1+rng.Uint64N(3), 1+rng.Uint64N(5000))
		x.add(Range{p.Epoch, p.Seq, p.Seq})
		added = append(added, p)
	}
	for _, p := range added {
		if !x.has(p) {
			t.Fatalf("%v is forgotten", p)
		}
	}
	if len(x.ranges) > maxResumeRanges || x.has(pos(4, 1)) {
		t.Errorf("%d ranges: %v", len(x.ranges), x.ranges)
	}
}

func TestRestartedStandbyCausesNoGap(t *testing.T) {
	s := newScenario(t, "abc", smallRing)
	s.pull("a", 1, "1#x")
	s.start("b") // its disk ends where a begins an epoch with c
	s.split("ac", "b")
	s.publish("a", "published")
	s.pull("a", 1, "2#y 3#z")
	s.split("abc")
	s.relays["b"].Open(s.now, s.topic, false)
	s.want("at the restarted relay", s.resume("b", "y"), "3#z")
}

// A relay's disk ends where the next owner began. That owner had the whole log, so nothing was lost.
func TestRestartAtAChangeOfOwnerGetsNoGap(t *testing.T) {
	s := newScenario(t, "abc", smallRing)
	s.pull("a", 1, "1#x")
	s.disks["a"].flush(s.relays["a"])
	s.split("a", "bc")
	s.publish("b", "published")
	s.pull("b", 2, "2#y 3#z")
	r := New(Config{Name: "a", Nonce: 99, Rules: &ringbuf.Rules{Default: s.rule}}) // not by start: alone, it would begin an epoch
	s.disks["a"].restore(r, s.now)
	s.relays["a"] = r
	s.split("abc")
	s.want("after the restart", s.resume("a", "y"), "3#z")
}

// A client reads f2 on one side and resumes on the other. Its first side evicts f2 before the merge.
func TestChangeOfSidesAtAnEventThatIsThenEvicted(t *testing.T) {
	for name, c := range map[string]struct{ before, after, lastID, want string }{
		"it has skipped a published event": {before: "p", lastID: "2", want: "GAP"},
		"the published event came later":   {after: "p", lastID: "2"},
		"it resumed before the partition":  {before: "p", lastID: "1"},
		"there is only the feed":           {lastID: "2"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario(t, "abc", ringbuf.Rule{Limits: Limits{Events: 20}})
			s.pull("c", 1, "f1#1")
			s.split("ab", "c")
			s.publish("a", c.before)
			s.pull("a", 3, "f2#2")
			s.publish("a", c.after)
			s.pull("a", 3, "f3#3 f4#4")
			s.pull("c", 2, "f2#2 f3#3")
			s.resume("b", c.lastID)
			s.relays["c"].Trim(s.now, s.topic, s.log("c").visible)
			s.pull("c", 2, "f4#4")
			head := s.log("a").visible
			s.split("abc")
			l := s.log("a")
			s.want("what the merge appends", scriptOf(l.after(head, l.visible)), c.want)
		})
	}
}

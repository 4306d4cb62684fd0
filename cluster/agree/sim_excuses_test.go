package agree

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A repeat is an event that a subscriber got twice: as s.seen[first] and as s.seen[again].
type repeat struct {
	c            *checker
	s            *subscriber
	first, again int
}

func (r repeat) name() string                   { return eventName(r.s.seen[r.again]) }
func (r repeat) after(kind transitionKind) bool { return r.s.between(r.first, r.again, kind) }

// An excuse is a row of the table of exceptions in docs/reference/edge-cases.md.
type excuse struct {
	name     string
	originID bool    // it rests on an origin's id, so it never applies with "ids: relay"
	ceiling  float64 // percent of the schedules that may need it
	applies  func(r repeat) bool
}

const (
	restatedValue = "Restated value"
	changedSides  = "Changed sides with a source's id"
	evictedEarly  = "Evicted before the merge"
	undetectable  = "Id reused after a crash"
)

// excuses are tried in this order.
var excuses = []excuse{
	{restatedValue, false, 20, nil}, // it has a name of its own, and must itself come once
	{"All copies lost", false, 4, func(r repeat) bool { return r.c.timesLost[r.s.topic][r.name()] > 0 }},
	{"Origin replayed", false, 0.5, func(r repeat) bool { return r.c.strayRepeats[r.s.topic][r.name()] }},
	{"Ambiguous id", true, 5, func(r repeat) bool { return r.after(toldOfAmbiguity) }},
	{"Replay after a crash", false, 5, func(r repeat) bool { return r.after(toldOfLoss) }},
	{changedSides, true, 2, func(r repeat) bool {
		return (r.after(cameByOriginID) || r.after(forgotBranch)) && r.s.resumedBeforeMerge(r.first, r.again)
	}},
	{"Published on both sides", false, 1, func(r repeat) bool {
		return r.after(fromUnknownBranch) && r.c.committedApart(r.s.topic, r.s.seen[r.first].Position, r.s.seen[r.again].Position)
	}},
	{evictedEarly, false, 0.5, func(r repeat) bool {
		at := r.s.seen[r.first].Position
		return r.c.mergedTooLate(r.s.topic, r.name(), at) || r.after(rerouted) && r.c.evicted[r.s.topic][at]
	}},
	{"Overlapping partitions", false, 0.3, func(r repeat) bool {
		return r.s.revisited(r.first, r.again, r.s.seen[r.again].Position) || r.after(thirdBranch)
	}},
	{undetectable, true, 0.8, nil}, // see checker.reusedAfterCrash
}

// excused counts the first excuse that applies, and reports whether there is one.
func (r repeat) excused() bool {
	for _, x := range excuses {
		if x.applies != nil && !(x.originID && r.c.w.plan.relayIDs) && x.applies(r) {
			r.c.repeats[x.name]++
			return true
		}
	}
	return false
}

// resumedBeforeMerge reports whether a client came with an origin's id to a relay that did not know
// yet that the client has had the event. A relay that knows must send a gap.
func (s *subscriber) resumedBeforeMerge(first, again int) bool {
	return slices.ContainsFunc(s.transitions, func(x transition) bool {
		if x.kind != cameByOriginID || x.at <= first || x.at > again {
			return false
		}
		a, b := x.log.place(s.seen[first].Position), x.log.place(s.seen[again].Position)
		if s.seen[first].Position == s.seen[again].Position && a != 0 {
			// The client is back on the side that it left. Only a merge shows that its id also stands on the other.
			return x.log.place(s.seen[x.at-1].Position) == 0 && !x.twofold
		}
		return a == 0 || a != b
	})
}

// In this schedule a client reads one side of a partition, then the other, which lags, and returns with an id of the feed while the
// partition lasts.
func TestReturnToASideWithAnOriginID(t *testing.T) {
	w := newWorld(7105192)
	if failure := w.run(); failure != "" {
		t.Fatal(failure)
	}
	if w.check.repeats[changedSides] == 0 {
		t.Errorf("the schedule no longer needs %q: %v", changedSides, w.check.repeats)
	}
}

// reusedAfterCrash reports whether an origin's id named an event on a branch that died with all its
// relays. Nothing is left from which the cluster could learn that the id had two places.
func (c *checker) reusedAfterCrash(topic, id string, l *Log) bool {
	return slices.ContainsFunc(c.byOriginID[topic][id], func(p Position) bool {
		_, merged := l.find(p)
		return c.diedWithRelay[topic][p] && !merged
	})
}

// notePositionsKilled is called before a relay dies.
func (c *checker) notePositionsKilled(n *node) {
	for topic, ids := range c.byOriginID {
		for _, positions := range ids {
			for _, p := range positions {
				knows := func(o *node) bool {
					t := o.topicOf(topic)
					if t == nil {
						return false
					}
					_, here := t.target().find(p)
					return here || t.log.has(p)
				}
				if knows(n) && !slices.ContainsFunc(c.w.nodes, func(o *node) bool { return o != n && knows(o) }) {
					sub(c.diedWithRelay, topic)[p] = true
				}
			}
		}
	}
}

// place returns the sequence of the event that stood at p; 0: it is not in the log.
func (c *router) place(p Position) uint64 {
	if c.spans.has(p, c.head) {
		return p.Seq
	}
	if i := slices.IndexFunc(c.placed, func(a Alias) bool { return a.Former == p }); i >= 0 {
		return c.placed[i].Seq
	}
	return 0
}

// reportExcuses prints how often each excuse was needed, and fails above its ceiling.
func reportExcuses(t *testing.T, schedules int, total map[string]int) {
	const chance = 3 // schedules, so that a short run does not fail by bad luck
	for _, x := range excuses {
		used, most := total["schedules "+x.name], int(x.ceiling*float64(schedules)/100)+chance
		t.Logf("%-34s %6d events in %4d schedules (ceiling %d)", x.name, total["repeat "+x.name], used, most)
		if used > most {
			t.Errorf("%q excuses repeats in %d of %d schedules, the ceiling is %d", x.name, used, schedules, most)
		}
		delete(total, "schedules "+x.name)
		delete(total, "repeat "+x.name)
	}
}

func TestExcusesMatchTheManual(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/edge-cases.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Events that come twice, or not at all")
	section, _, _ = strings.Cut(section, "\n## ")
	var got, want []string
	for _, row := range regexp.MustCompile(`(?m)^\| (.+?) \|.*\| (yes|no) \|$`).FindAllStringSubmatch(section, -1) {
		got = append(got, row[1]+": "+row[2])
	}
	for _, x := range excuses {
		want = append(want, x.name+map[bool]string{true: ": no", false: ": yes"}[x.originID])
	}
	if !slices.Equal(got, want) {
		t.Errorf("exceptions, and whether they apply with ids: relay\nmanual:    %q\nsimulator: %q", got, want)
	}
}

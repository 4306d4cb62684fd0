package agree

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"freshet/ringbuf"
)

const farAhead = 400 * 24 * time.Hour

// age has the owner commit n events, each in an epoch of its own, and returns them. format takes their number.
func (s *scenario) age(owner string, n int, format string) string {
	var events []string
	for i := range n {
		r := s.relays[owner]
		x := r.topics[s.topic]
		r.Batch(func() { r.renewOwnership(s.topic, x.own.epoch+1) })
		s.now = s.now.Add(800 * time.Millisecond)
		events = append(events, fmt.Sprintf(format, i))
		s.publish(owner, events[i])
	}
	return strings.Join(events, " ")
}

// runAhead makes a relay's next epochs those of a cluster that release 0.8.0 has used for long.
func (s *scenario) runAhead(name string) {
	s.relays[name].epochs.raiseFloor(uint64(s.now.Add(farAhead).Unix()))
}

// shorten makes relays forget what release 0.8.0 does not remember.
func (s *scenario) shorten(names string) {
	for _, name := range strings.Split(names, "") {
		s.log(name).spans = s.log(name).spans.recent()
	}
}

func (s *scenario) openAt(names string) {
	for _, name := range strings.Split(names, "") {
		s.relays[name].Open(s.clock(name), s.topic, false)
	}
	s.pass(time.Second)
}

// Each retained event keeps its id, however many epochs follow it: on the disk, and at a new standby or follower.
func TestRetainedEventsOutliveTheBoundsOfTheLineage(t *testing.T) {
	for _, epochs := range []int{recentSpans + 7, maxSpans + 7} {
		s := newScenario(t, "abc", ringbuf.Rule{})
		s.split("a", "b", "c")
		s.publish("a", "first")
		first := s.head("a")
		events := s.age("a", epochs, "e%d")
		s.disks["a"].flush(s.relays["a"])
		s.publish("a", "last")
		s.start("a")
		if pages := s.disks["a"][s.topic]; len(pages[1].Copy.Lineage) != recentSpans {
			t.Errorf("a page with one event names %d epochs, want %d", len(pages[1].Copy.Lineage), recentSpans)
		}
		s.split("abc")
		s.openAt("abc")
		for _, name := range s.names {
			s.want("replay at "+name, s.resume(name, first), events+" last")
		}
	}
}

func TestShortenedLineageIsCompleted(t *testing.T) {
	for _, limit := range []int{0, recentSpans + 10} {
		s := newScenario(t, "abcd", ringbuf.Rule{Limits: Limits{Events: limit}})
		s.edges = "d"
		s.relays["d"].cfg.StateFirst, s.relays["a"].olderPart = true, 100
		s.split("a", "b", "c", "d")
		s.publish("a", "first")
		s.age("a", 20, "early%d")
		seen := s.head("a")
		events := s.age("a", recentSpans+5, "e%d")
		s.shorten("a")
		s.split("abcd")
		s.openAt("bcd")
		s.start("a")
		s.openAt("a")
		for _, name := range s.names {
			s.want("replay at "+name, s.resume(name, seen), events)
		}
	}
}

func TestLineageOfEvictedEventsIsBounded(t *testing.T) {
	s := newScenario(t, "ab", ringbuf.Rule{Limits: Limits{Events: 2}})
	s.publish("a", "first")
	first := s.head("a")
	s.age("a", maxSpans+50, "e%d")
	for _, name := range s.names {
		if n := len(s.log(name).spans); n != maxSpans {
			t.Errorf("%s remembers %d epochs, want %d", name, n, maxSpans)
		}
		if got := s.resume(name, first); !strings.HasPrefix(got, "GAP") {
			t.Errorf("a forgotten id at %s gets %q, want a gap", name, got)
		}
	}
}

// An established log meets an early stage of itself, and then a log that a relay has begun alone.
func TestEstablishedLogStays(t *testing.T) {
	defer func(most int) { maxSpans = most }(maxSpans)
	maxSpans = 150
	for _, order := range []string{"abcd", "cdab", "dacb"} {
		for _, isAhead := range []bool{false, true} {
			for _, memory := range []string{"young", "old", "shortened", "too old"} {
				t.Run(fmt.Sprint(order, " ", memory, " ahead=", isAhead), func(t *testing.T) {
					testEstablishedLogStays(t, order, memory, isAhead)
				})
			}
		}
	}
}

func testEstablishedLogStays(t *testing.T, order, memory string, isAhead bool) {
	s := newScenario(t, order, ringbuf.Rule{Limits: Limits{Events: 10, Keys: 6}})
	s.split("abc", "d")
	if isAhead {
		s.runAhead("a")
		s.runAhead("c")
	}
	s.publish("c", "removed=1 kept=1 changed=1")
	s.split("ab", "c", "d")
	s.publish("a", "removed= changed=2")
	for i := range 10 { // the tombstone is forgotten
		s.publish("a", fmt.Sprintf("k%d=1 k%[1]d=", i))
	}
	s.age("a", map[string]int{"young": 3, "old": 135, "shortened": 135, "too old": maxSpans + 10}[memory], "changed=%d")
	s.publish("a", "changed=last")
	if memory == "shortened" {
		s.shorten("ab")
	}
	seen := s.head("a")

	s.start("c")
	s.publish("c", "returned")
	s.split("abc", "d")
	events, state := "returned", "changed=last kept=1"
	if memory == "shortened" || memory == "too old" {
		events, state = "GAP returned GAP changed=last", "PARTIAL "+state
	}
	s.want("after the return", s.resume("a", seen), events)

	seen = s.head("a")
	s.publish("d", "alone")
	s.split("abcd")
	s.openAt("abcd")
	s.want("after the lone relay has joined", s.resume("a", seen), "alone")
	s.wantState(state)
}

// Neither more events nor more epochs make a lone relay's log the senior one, wherever the epochs are ahead.
func TestLoneLogYieldsToAShortOne(t *testing.T) {
	for _, order := range []string{"abc", "cab"} {
		for _, ahead := range []string{"", "a", "c"} {
			s := newScenario(t, order, ringbuf.Rule{})
			s.split("ab", "c")
			if ahead != "" {
				s.runAhead(ahead)
			}
			s.publish("a", "established")
			first := s.log("a").position(1)
			s.pass(5 * time.Second)
			s.publish("c", "alone")
			s.age("c", recentSpans+5, "e%d")
			s.split("abc")
			if !s.log("c").has(first) {
				t.Errorf("order %s, ahead at %q: the lone log has won", order, ahead)
			}
		}
	}
}

// An older release goes by the first epochs alone. So a member's lone log must begin above what is established,
// even if it has never heard of that topic.
func TestLoneLogYieldsAtAnOlderRelease(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		s := newScenario(t, "abc", ringbuf.Rule{})
		s.old = "abc"
		s.split("ab", "c")
		s.runAhead("a")
		s.publish("a", "established")
		board, first := s.topic, s.log("a").position(1)
		s.split("abc")
		s.topic = topicRanked("other", "abc")
		s.publish("c", "x")
		s.split("ab", "c")
		if restarts {
			s.start("c")
		}
		s.topic = board
		s.publish("c", "alone")
		if lone := s.log("c").position(1); lone.Epoch>>nonceBits <= first.Epoch>>nonceBits {
			t.Errorf("the lone log begins with %v, not after %v", lone, first)
		}
		s.split("abc")
		s.want("log", scriptOf(s.log("c").after(0, 9)), "established alone")
	}
}

// Two logs meet whose holders disagree about the senior one, because one of them is of an older release.
func TestDisputedSeniorityEnds(t *testing.T) {
	for _, order := range []string{"abcd", "bacd", "cabd", "cbda", "dcab", "dbca"} {
		for _, old := range strings.Split(order, "") {
			s := newScenario(t, order, ringbuf.Rule{})
			s.old = old
			s.split("ab", "cd")
			s.runAhead("a")
			s.runAhead("b")
			s.publish("a", "established")
			s.pass(5 * time.Second)
			s.publish("c", "alone")
			s.openAt(order)
			s.split("abcd")
			s.notices = nil
			s.pass(10 * time.Second)
			if len(s.notices) > 0 || s.head("a") != s.head("c") || s.log("a").head() != 2 {
				t.Errorf("order %s, %s is old: heads %s and %s, and still %v", order, old, s.head("a"), s.head("c"), s.notices)
			}
		}
	}
}

// Release 0.8.0 replays its own events under the lineage of a copy, and crashes if that lacks their epochs.
func TestCopyHasTheEpochsOfItsReceiver(t *testing.T) {
	s := newScenario(t, "ab", ringbuf.Rule{Limits: Limits{Events: 20}})
	s.publish("a", "first")
	s.age("a", 3, "early%d")
	returning := s.log("b").outline()
	s.age("a", recentSpans+7, "e%d")
	c := s.log("a").copyFor(returning.spans, returning.head+1, 0)
	if c.Common != returning.head || !slices.Equal(c.Lineage[:len(returning.spans)], returning.spans) {
		t.Errorf("the copy follows event %d and begins with %v, want %d and %v", c.Common, c.Lineage[:4], returning.head, returning.spans)
	}
}

// A new relay takes over a log whose epochs are ahead, from a relay that has no promise to refuse it with.
func TestCandidateDrawsAboveTheLogThatItTakes(t *testing.T) {
	r, now := lone(Config{})
	r.LinkUp(now, "b")
	r.View(now, membersOf("ab"))
	name := topicRanked("t", "ab")
	r.Open(now, name, false)
	ahead := uint64(now.Add(farAhead).Unix()) << nonceBits
	r.Receive(now, "b", Have{Topic: Topic(name), Epoch: r.topics[name].cand.epoch, Lineage: Lineage{{ahead, 1}}, Head: 1})
	if got := r.topics[name].cand.epoch; got <= ahead {
		t.Errorf("the candidate has epoch %d, want one above %d", got, ahead)
	}
}

// A lost branch with more epochs than a log remembers is merged whole. Its readers get all, or a gap.
func TestBranchBeyondMaxBranches(t *testing.T) {
	s := newScenario(t, "abc", ringbuf.Rule{})
	s.publish("c", "shared")
	s.split("ab", "c")
	s.publish("a", "surviving")
	s.publish("c", "lost")
	seen, early := s.head("a"), s.head("c")
	events := s.age("c", maxBranches+10, "e%d")
	late := s.head("c")
	s.split("abc")
	s.want("the other side", s.resume("a", seen), "lost "+events)
	for id, exact := range map[string]string{early: "surviving " + events, late: "surviving"} {
		if got := s.resume("c", id); got != exact && !strings.HasPrefix(got, "GAP") {
			t.Errorf("after %s: %q, want %q or a gap", id, got, exact)
		}
	}
	if l := s.log("a"); len(l.lost) != maxBranches || len(l.rare.merged) != maxBranches {
		t.Errorf("%d branches and %d merges are remembered, want %d", len(l.lost), len(l.rare.merged), maxBranches)
	}
}

func TestRecordsBeyondMostNumber(t *testing.T) {
	const start = mostNumber - 2*chunkSize
	list := &records{first: start, oldest: start, next: start, chunks: make([][]Record, 1)}
	for i := range 4 * chunkSize {
		list = list.push(Record{Key: KeyOf(fmt.Sprint(i)), Kind: Single, At: pos(1, uint64(i+1))})
		if list.len() > 100 {
			list = list.pop()
		}
		for k := max(0, i-110); k <= i; k++ {
			found := slices.Collect(list.matches(new(KeyOf(fmt.Sprint(k))), 0))
			if isKept := k > i-100; isKept != (len(found) == 1 && found[0].At.Seq == uint64(k+1)) {
				t.Fatalf("after record %d, record %d is found as %v", i, k, found)
			}
		}
	}
	if list.next >= start {
		t.Error("the records were not numbered anew")
	}
}

// A log that a recollection has no room to name still makes an old disk's copy suspect.
func TestExpiredLogsBeyondTheBound(t *testing.T) {
	r, now := lone(Config{})
	r.expired = make([]expiredLog, maxExpiredLogs)
	r.Publish(now, "t", []Entry{scripted("x")}, 1)
	r.noteExpired(r.topics["t"])
	if len(r.expired) != maxExpiredLogs || r.presence.Horizon != now.UnixMilli() {
		t.Errorf("%d logs are named, and the horizon is %d, want %d", len(r.expired), r.presence.Horizon, now.UnixMilli())
	}
}

// With no room for promises, a failover still loses nothing.
func TestFailoverBeyondMostPromises(t *testing.T) {
	s := newScenario(t, "abc", ringbuf.Rule{})
	c := s.relays["c"]
	for i := range mostPromises {
		c.promises[fmt.Sprint("full", i)] = keptPromise{promise{epoch: 1}, c.now}
	}
	s.publish("a", "first")
	if _, isKept := c.promises[s.topic]; isKept {
		t.Fatal("the bound was not reached")
	}
	seen := s.head("a")
	s.split("a", "bc")
	s.publish("a", "alone")
	s.publish("b", "second")
	s.split("abc")
	s.want("replay", s.resume("a", seen), "second alone")
}

// Release 0.8.0 replays its own events at a fork too, and they may be older than the epochs that it names.
func TestCopyForAForkHasAllEpochs(t *testing.T) {
	s := newScenario(t, "ab", ringbuf.Rule{})
	s.publish("a", "first")
	s.age("a", recentSpans+7, "e%d")
	forked := s.log("b").outline()
	s.age("a", 1, "later%d")
	c := s.log("a").copyFor(forked.spans, forked.head+1, 0)
	if c.Common != forked.head || c.Lineage.isShortened() {
		t.Errorf("the copy follows event %d and begins with %v, want %d and the first epoch", c.Common, c.Lineage[0], forked.head)
	}
}

// Release 0.8.0 offers an event again at once if its place is in an epoch that it has forgotten.
func TestAnswerToAnOfferNamesOnlyRecentEpochs(t *testing.T) {
	s := newScenario(t, "ab", ringbuf.Rule{})
	s.publish("a", "first")
	s.age("a", recentSpans+7, "e%d")
	l := s.log("a")
	first, _ := l.entry(1)
	last, _ := l.entry(l.head())
	var got []Adoption
	s.loses = func(m Message) bool {
		if answer, ok := m.(Adopted); ok {
			got = answer.Places
		}
		return false
	}
	s.relays["a"].Receive(s.now, "b", Offer{Topic: Topic(s.topic), Entries: []Entry{first, last}})
	s.pass(time.Second)
	if want := []Adoption{{Former: first.Position}, {last.Position, last.Position}}; !slices.Equal(got, want) {
		t.Errorf("the places are %v, want %v", got, want)
	}
}

// An owner whose lineage is shortened can name a place that is in nobody's lineage.
func TestOfferEndsIfItsPlaceIsForgotten(t *testing.T) {
	s := newScenario(t, "ab", ringbuf.Rule{})
	s.publish("a", "first")
	forgotten := s.log("a").position(1)
	s.age("a", recentSpans+7, "e%d")
	s.shorten("b")
	x, lost := s.relays["b"].topics[s.topic], Entry{Position: Position{Epoch: 1, Seq: 1}}
	x.unmerged, x.placed, x.offer = []Entry{lost}, map[Position]Position{}, &offerState{to: "a"}
	s.relays["b"].Receive(s.now, "a", Adopted{Topic: Topic(s.topic), Places: []Adoption{{lost.Position, forgotten}}})
	if x.offer.isAt("a") {
		t.Error("the event is offered again")
	}
}

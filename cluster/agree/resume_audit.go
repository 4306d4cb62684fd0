package agree

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sort"

	"freshet/ringbuf"
)

// If both sides of a partition commit an event with an origin's id, a client can see it on one side
// and resume with it on the other. That side takes it for one of its own clients, and skips what it
// committed before the event. Nobody can notice this until the logs are merged:
//
//	side 1   a ── X          the client reads a and X here
//	side 2   b ── X ── c     resumes here with X, and never gets b
//
// So relays record where clients have resumed with an origin's id, and pass that to the owner and
// its standby. After a merge the owner audits those positions, and appends a gap if one was unsafe.

type (
	// Resumes lists the events with whose origin's id a client has resumed.
	Resumes struct {
		Topic
		Ranges []Range
	}
	// Range is the positions of an epoch from one sequence to another, both included.
	Range struct{ Epoch, From, To uint64 }
)

// maxResumeRanges bounds the record of one topic. Beyond it the closest ranges are joined, which can
// only cause a gap that was not needed.
const maxResumeRanges = 256

// resumeRecord is what a relay knows of resumes with an origin's id.
type resumeRecord struct {
	ranges    []Range // ascending and disjoint
	unsent    bool
	unaudited bool
	sentTo    string
	sentAt    instant
}

// search returns the index of the first range that does not end before p.
func (x *resumeRecord) search(p Position) int {
	i, _ := slices.BinarySearchFunc(x.ranges, p, func(g Range, p Position) int {
		return cmp.Or(cmp.Compare(g.Epoch, p.Epoch), cmp.Compare(g.To, p.Seq))
	})
	return i
}

func (x *resumeRecord) has(p Position) bool {
	i := x.search(p)
	return i < len(x.ranges) && x.ranges[i].Epoch == p.Epoch && x.ranges[i].From <= p.Seq
}

func (t *topic) noteResumes(ranges ...Range) {
	if t.resumed == nil {
		t.resumed = &resumeRecord{}
	}
	for _, g := range ranges {
		t.resumed.add(g)
	}
}

func (x *resumeRecord) add(g Range) {
	i := x.search(Position{Epoch: g.Epoch, Seq: max(g.From, 1) - 1})
	end := i
	for ; end < len(x.ranges) && x.ranges[end].Epoch == g.Epoch && x.ranges[end].From <= g.To+1; end++ {
		g.From, g.To = min(g.From, x.ranges[end].From), max(g.To, x.ranges[end].To)
	}
	if end == i+1 && x.ranges[i] == g {
		return
	}
	x.ranges, x.unsent, x.unaudited = slices.Replace(x.ranges, i, end, g), true, true
	if len(x.ranges) <= maxResumeRanges {
		return
	}
	// Join in the older half, so that recent resumes stay exact. Failing that, drop the oldest epoch.
	drop, closest := 0, uint64(math.MaxUint64)
	for i, g := range x.ranges[1 : maxResumeRanges/2] {
		if before := x.ranges[i]; before.Epoch == g.Epoch && g.From-before.To < closest {
			drop, closest = i+1, g.From-before.To
		}
	}
	if drop > 0 {
		x.ranges[drop-1].To = x.ranges[drop].To
	}
	x.ranges = slices.Delete(x.ranges, drop, drop+1)
}

// assumeResumes stands in for the record of a restored log, which is not stored.
func (t *topic) assumeResumes() {
	l := t.log
	if !l.showsOriginIDs() {
		return
	}
	recent := l.spans.recent()
	for i, s := range recent {
		if last := recent.last(i, l.head()); last >= s.First {
			t.noteResumes(Range{s.Epoch, s.First, last})
		}
	}
}

func (l *Log) showsOriginIDs() bool {
	for c := ringbuf.CursorAfter(l.base); c.Seq() < l.visible; {
		if e, _, _ := l.ring.Step(&c); e.OwnID {
			return true
		}
	}
	return false
}

// shareResumes sends the record to the owner, or from there to the standby. In a healthy cluster
// it sends nothing.
func (r *Relay) shareResumes(t *topic) {
	x, to := t.resumed, t.source()
	if x == nil {
		return
	}
	if t.role == owner {
		r.auditResumes(t)
		to = t.own.standby
	}
	if to == x.sentTo && !x.unsent || !r.reachable(to) || !r.mayHaveForked(t) {
		return
	}
	if due := x.sentAt.Add(r.cfg.Pause); to == x.sentTo && due.After(r.now) {
		r.at(t, due)
		return
	}
	x.unsent, x.sentTo, x.sentAt = false, to, r.now
	r.send(to, Resumes{Topic(t.name), slices.Clone(x.ranges)})
}

// mayHaveForked reports whether another branch of the log may exist, or has just been merged.
func (r *Relay) mayHaveForked(t *topic) bool {
	l := t.target()
	return t.staged != nil || len(l.rare.aliases(l.base, l.head())) > 0 ||
		len(r.members(false)) < len(r.members(true)) ||
		!r.lastLost.IsZero() && r.now.Sub(r.lastLost) < returnWindow
}

// A crossing is a client that saw an event at one position and resumed at another of the same event.
type crossing struct{ saw, resumed Position }

// auditResumes appends a gap if a recorded resume may have skipped an event.
func (r *Relay) auditResumes(t *topic) {
	l, x := t.target(), t.resumed
	if !x.unaudited {
		return
	}
	x.unaudited = false
	var crossings []crossing
	aliases := l.rare.aliases(l.base, l.head())
	for i, a := range aliases {
		if i > 0 && aliases[i-1].Seq == a.Seq {
			continue
		}
		all := l.positions(a.Seq)
		if l.rare.oddEntry(a.Seq).merged { // routeOrigin has known its former position all along
			all = all[:len(all)-1]
		}
		if len(all) < 2 || !slices.ContainsFunc(all, x.has) {
			continue
		}
		if e, _ := l.entry(a.Seq); e.ID == "" && !l.reusesIDs() {
			continue
		}
		for _, resumed := range all {
			for _, saw := range all {
				if saw != resumed && x.has(resumed) {
					crossings = append(crossings, crossing{saw, resumed})
				}
			}
		}
	}
	byEpochs := func(a, b crossing) int {
		return cmp.Or(cmp.Compare(a.saw.Epoch, b.saw.Epoch), cmp.Compare(a.resumed.Epoch, b.resumed.Epoch))
	}
	slices.SortFunc(crossings, func(a, b crossing) int {
		return cmp.Or(byEpochs(a, b), cmp.Compare(a.resumed.Seq, b.resumed.Seq))
	})
	for len(crossings) > 0 {
		n := 1
		for n < len(crossings) && byEpochs(crossings[0], crossings[n]) == 0 {
			n++
		}
		if l.anySkips(crossings[:n]) {
			r.appendGap(t, fmt.Sprint("crossed ", crossings[0].saw.Epoch, crossings[0].resumed.Epoch))
		}
		crossings = crossings[n:]
	}
}

// anySkips reports whether an event precedes the position at which a client resumed, but not the one
// that it saw. The crossings are between the same two epochs, ascending by resumed.
func (l *Log) anySkips(crossings []crossing) bool {
	tree, last := l.ancestry(), crossings[len(crossings)-1]
	fork := min(tree.fork(last.saw), tree.fork(last.resumed))
	if !l.onlyFeedsEvictedSince(fork) {
		return true
	}
	// Of the crossings that pass an event, the one that has seen least decides.
	for i := len(crossings) - 2; i >= 0; i-- {
		crossings[i].saw.Seq = min(crossings[i].saw.Seq, crossings[i+1].saw.Seq)
	}
	for seq := max(fork, l.base) + 1; seq <= l.head(); seq++ {
		event := l.positions(seq)
		i := sort.Search(len(crossings), func(i int) bool { return tree.anyPrecedes(event, crossings[i].resumed) })
		if i < len(crossings) && !tree.anyPrecedes(event, crossings[i].saw) {
			return true
		}
	}
	return false
}

// mayHaveCrossedBefore reports whether a client may have skipped a published event by resuming between
// fork and next, the oldest event that a lost branch has retained. auditResumes cannot tell: the events
// that the branch has evicted get no aliases.
func (t *topic) mayHaveCrossedBefore(next Entry, fork uint64) bool {
	l := t.target()
	end, known := l.findEvent(next)
	if t.resumed == nil || !known {
		return false
	}
	last := fork
	for _, g := range t.resumed.ranges {
		if g.From < end && l.has(Position{Epoch: g.Epoch, Seq: g.From}) {
			last = max(last, min(g.To, end-1))
		}
	}
	return !l.onlyFeedsBetween(fork, last)
}

//go:build linux

package crowd

import (
	"cmp"
	"hash/maphash"
	"slices"
	"sync"
	"time"
)

// ledgerEvents is how many events a ledger remembers. A viewer that is further behind is not checked.
const ledgerEvents = 1 << 16

// A ledger finds missed and doubled events by comparing what all readers of a topic got. Ids are opaque, so it
// learns the order from the readers: it is a graph in which an edge says that some reader got one event right after
// another. Normally that is a chain. An edge that bypasses other events is a miss, and a step back is a repeat:
//
//	1 ──▶ 2 ──▶ 3 ──▶ 4
//	└───────────▲          the readers on this edge have missed 2
//
// The graph has no cycles, and does not depend on which reader was first.
type ledger struct {
	mu      sync.Mutex // guards what follows, and all entries
	entries map[eventKey]*entry
	byID    map[uint64]*entry   // the newest entry with each eventKey.id
	order   []*entry            // a ring, by first sight
	seen    uint64              // events so far
	forks   map[*entry]struct{} // entries with several edges
	settled faults              // repeats, and the misses of evicted entries and of viewers that have stopped
}

// An eventKey has the hashes that identify an event. The id alone would not do, since a source may use one again.
type eventKey struct{ id, data uint64 }

var hashSeed = maphash.MakeSeed()

func keyOf(id string, data []byte) eventKey {
	return eventKey{maphash.String(hashSeed, id), maphash.Bytes(hashSeed, data)}
}

type entry struct {
	key       eventKey
	seenAt    time.Time // by the first reader
	rank      uint64    // greater than that of each entry with an edge to this one, which keeps searches short
	edges     []edge
	isEvicted bool
	isMissed  bool // it is counted in settled.missedEvents
	isDoubled bool
}

type edge struct {
	to      *entry
	viewers uint64
}

// faults counts each missed or doubled event once for each viewer, and once as an event.
type faults struct {
	missed, missedEvents   uint64
	doubled, doubledEvents uint64
}

func newLedger(events int) *ledger {
	return &ledger{
		entries: map[eventKey]*entry{}, byID: map[uint64]*entry{},
		order: make([]*entry, events), forks: map[*entry]struct{}{},
	}
}

// place returns what to pass to record as last for a reader that has an id but not its event, as at the end of a state.
// So a miss right after that id is found too. It returns nil for an empty id.
func (l *ledger) place(id string) *entry {
	if id == "" {
		return nil
	}
	key := eventKey{id: maphash.String(hashSeed, id)}
	l.mu.Lock()
	defer l.mu.Unlock()
	if e := l.byID[key.id]; e != nil {
		return e
	}
	return l.add(key)
}

// record notes that a reader got the event with that key, and returns what to pass as last next time. last is nil
// wherever events may rightly be missing. viewers is 1, or 0 for a reader whose faults do not count.
func (l *ledger) record(last *entry, key eventKey, viewers uint64) *entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.entries[key]
	if e == nil {
		e = l.add(key)
	}
	if last == nil || last.isEvicted {
		return e
	}
	for i := range last.edges {
		if last.edges[i].to == e {
			last.edges[i].viewers += viewers
			return e
		}
	}
	if leadsTo(e, last, map[*entry]bool{}) {
		l.countRepeat(e, viewers)
		return last
	}
	last.edges = append(last.edges, edge{e, viewers})
	e.raiseAbove(last)
	if len(last.edges) > 1 {
		l.forks[last] = struct{}{}
	}
	return e
}

func (e *entry) raiseAbove(earlier *entry) {
	if e.rank > earlier.rank {
		return
	}
	e.rank = earlier.rank + 1
	for _, next := range e.edges {
		next.to.raiseAbove(e)
	}
}

func (l *ledger) countRepeat(e *entry, viewers uint64) {
	l.settled.doubled += viewers
	if viewers > 0 && !e.isDoubled {
		e.isDoubled = true
		l.settled.doubledEvents++
	}
}

func (l *ledger) countMiss(e *entry, viewers uint64) {
	l.settled.missed += viewers
	if !e.isMissed {
		e.isMissed = true
		l.settled.missedEvents++
	}
}

// recordEnd notes that viewers have stopped at last. They have missed the later events that a reader had before due.
func (l *ledger) recordEnd(last *entry, due time.Time, viewers uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for e := last.next(); e != nil && e.seenAt.Before(due); e = e.next() {
		l.countMiss(e, viewers)
	}
}

// next returns the entry that follows without a bypass, or nil.
func (e *entry) next() *entry {
	if len(e.edges) == 0 {
		return nil
	}
	return slices.MinFunc(e.edges, func(a, b edge) int { return cmp.Compare(a.to.rank, b.to.rank) }).to
}

func (l *ledger) add(key eventKey) *entry {
	slot := &l.order[l.seen%uint64(len(l.order))]
	if *slot != nil {
		l.evict(*slot)
	}
	*slot = &entry{key: key, seenAt: time.Now()}
	l.entries[key] = *slot
	l.byID[key.id] = *slot
	l.seen++
	return *slot
}

func (l *ledger) evict(e *entry) {
	if len(e.edges) > 1 {
		eachMiss(e, l.countMiss)
	}
	delete(l.entries, e.key)
	if l.byID[e.key.id] == e {
		delete(l.byID, e.key.id)
	}
	delete(l.forks, e)
	e.edges, e.isEvicted = nil, true // or a viewer that stays at e would keep all later entries in memory
}

// faults returns what is known so far.
func (l *ledger) faults() faults {
	l.mu.Lock()
	defer l.mu.Unlock()
	sum := l.settled
	counted := map[*entry]bool{}
	for fork := range l.forks {
		eachMiss(fork, func(missed *entry, viewers uint64) {
			sum.missed += viewers
			if !missed.isMissed && !counted[missed] {
				counted[missed] = true
				sum.missedEvents++
			}
		})
	}
	return sum
}

// eachMiss calls yield with each entry that an edge of from bypasses, and the viewers on that edge.
func eachMiss(from *entry, yield func(missed *entry, viewers uint64)) {
	for _, bypass := range from.edges {
		if bypass.viewers == 0 {
			continue
		}
		between := map[*entry]bool{}
		for _, other := range from.edges {
			leadsTo(other.to, bypass.to, between)
		}
		for e, isBetween := range between {
			if isBetween {
				yield(e, bypass.viewers)
			}
		}
	}
}

// leadsTo reports whether from is goal, or has a path to it. It follows every path, and notes the answer for each
// entry before goal in known.
func leadsTo(from, goal *entry, known map[*entry]bool) bool {
	if from == goal {
		return true
	}
	if from.rank >= goal.rank {
		return false
	}
	if leads, ok := known[from]; ok {
		return leads
	}
	leads := false
	for _, e := range from.edges {
		if leadsTo(e.to, goal, known) {
			leads = true
		}
	}
	known[from] = leads
	return leads
}

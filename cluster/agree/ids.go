package agree

import (
	"bytes"
	"slices"
	"time"
)

// An origin's id can only serve for resuming while it names one event. Once a topic has seen an id
// reused, an id that the ring has evicted may come back, and a client that resumes with it would
// skip everything in between. So from then on the topic's events get positions.

// usesPositions reports whether new events get their position as their id, whatever the origin set.
func (t *topic) usesPositions() bool { return t.rule.RelayIDs || t.target().reusesIDs() }

func (l *Log) reusesIDs() bool { return l.rare != nil && l.rare.reusedIDs }

func (l *Log) noteReusedIDs() {
	if l.reusesIDs() {
		return
	}
	if l.rare == nil {
		l.rare = &rarities{}
	}
	l.rare.reusedIDs = true
	l.note(Note{ReusedIDs: true})
}

// idNamesAnother reports whether a kept event has the entry's id and other bytes. With the same
// bytes the entry is a retry or a replay.
func (l *Log) idNamesAnother(e *Entry) bool {
	seq, known := l.byID(e.ID)
	if !known {
		return false
	}
	old, _ := l.entry(seq)
	return !bytes.Equal(old.Body, e.Body)
}

// visibleID returns the id under which subscribers get a new entry; empty: its position.
func (t *topic) visibleID(e *Entry) string {
	l := t.target()
	switch {
	case e.ID == "" || t.usesPositions():
		return ""
	case !l.taken(e.ID):
		return e.ID
	case l.idNamesAnother(e):
		l.noteReusedIDs()
	}
	return ""
}

// mayRepeat reports whether a client that resumes with the origin's id of the entry at seq may have
// seen an event that the route gives it. The id does not say which branches the client has read.
func (l *Log) mayRepeat(seq uint64, route *Route) bool {
	for s := route.After + 1; s < seq; s++ {
		if !omits(route, s) {
			return true
		}
	}
	later := l.rare.aliases(seq, l.head())
	if len(later) == 0 {
		return false
	}
	tree, last := l.ancestry(), l.positions(seq)
	for _, a := range later {
		if !omits(route, a.Seq) && !tree.anyPrecedes(last, a.Former) {
			return true
		}
	}
	return false
}

// replayedAfterCrash reports whether the entry at seq may be a feed's replay of an event that a crash
// has lost, with published events before it. A client that saw it before the crash lacks those.
func (l *Log) replayedAfterCrash(seq uint64, within time.Duration) (fork uint64, replayed bool) {
	for _, from := range l.rare.vanishedFrom() {
		if from.Seq >= seq || l.has(from) || l.spans.find(from.Epoch) < 0 {
			continue
		}
		first, kept := l.entry(from.Seq)
		if !kept || drawer(first.Epoch) == drawer(from.Epoch) { // the owner lived on, so nothing was lost
			continue
		}
		e, _ := l.entry(seq)
		if e.Feed.Named && e.Commit-first.Commit < within.Milliseconds() &&
			slices.ContainsFunc(l.after(from.Seq-1, seq), func(e Entry) bool { return e.Feed.Name == "" }) {
			return from.Seq - 1, true
		}
	}
	return 0, false
}

// replayedAfterMerge is replayedAfterCrash for an event that a lost branch had pulled and evicted. The
// merge has appended only a gap for it, so a feed that lags brings it again as a new event.
func (l *Log) replayedAfterMerge(seq uint64, within time.Duration) (fork uint64, replayed bool) {
	if l.rare == nil {
		return 0, false
	}
	for _, standIn := range l.rare.standIns {
		if standIn.Seq >= seq {
			break
		}
		gap, _ := l.entry(standIn.Seq)
		e, _ := l.entry(seq)
		lag := time.Duration(e.Commit-gap.Commit) * time.Millisecond
		if !e.Feed.Named || e.Merged || lag.Abs() >= within || l.hadPulledPast(standIn, e.Feed.Name) {
			continue
		}
		if fork := l.ancestry().fork(standIn.Former); !l.onlyPulledBetween(fork, seq, e.Feed.Name) {
			return fork, true
		}
	}
	return 0, false
}

// hadPulledPast reports whether a feed had, before the merge, brought an event that the lost branch
// had after its evicted ones. Then it does not bring those again.
func (l *Log) hadPulledPast(standIn Alias, feed string) bool {
	tree := l.ancestry()
	return slices.ContainsFunc(l.rare.aliases(l.base, standIn.Seq), func(a Alias) bool {
		return l.isPulledBy(a.Seq, feed) && tree.precedes(standIn.Former, a.Former)
	})
}

// onlyPulledBetween reports whether the events between two sequences are one feed's, in its order.
func (l *Log) onlyPulledBetween(after, before uint64, feed string) bool {
	for seq := max(after, l.base) + 1; seq < before; seq++ {
		if l.rare.oddEntry(seq).kind != Gap && !l.isPulledBy(seq, feed) {
			return false
		}
	}
	return l.onlyFeedsEvictedSince(after)
}

// isPulledBy reports whether a feed, and no merge, has appended the entry at seq.
func (l *Log) isPulledBy(seq uint64, feed string) bool {
	run := l.runs.byNumber(l.runs.find(seq))
	return run != nil && l.rare.feeds[run.Key].Name == feed && !l.rare.oddEntry(seq).merged
}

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

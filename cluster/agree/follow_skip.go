package agree

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"freshet/ringbuf"
)

// An edge that cannot keep up skips, as a slow viewer does. Its parent's link drops the events that
// wait, and the edge goes on from the parent's state, as if the parent had evicted its whole log:
//
//	edge ◄──Reset, Skip─── parent
//	     ───Follow, Skip─►
//	     ◄──Begin─────────            the state in one message, which needs no later event to be shown
//
// So each attempt shows newer values, however slow the link is. The edge does not fetch the events
// that it has skipped. It marks its ring instead, so that a viewer who asks for them gets a gap.

// skipPatience is how long an edge that skips waits for its region's parent, which skips too. Asking
// the owner instead would put the topic on the slow path twice.
const skipPatience = 8 * time.Second

// Skip says that the link to an edge with FeatureSkipping has dropped a topic's messages with
// PriorityEvents. The link must drop further ones until the Reset with Skip that this call sends.
func (r *Relay) Skip(now time.Time, peer, name string) {
	r.set(now)
	r.send(peer, Reset{Topic: Topic(name), Skip: true})
	if t := r.topics[name]; t != nil {
		delete(t.children, peer)
		r.reconcile(t)
		r.flush()
	}
}

// beginSkip follows a parent's Reset with Skip. Edges that follow from here are as far behind.
func (r *Relay) beginSkip(t *topic, parent string) {
	if r.self().Role != Edge {
		return
	}
	put(&r.skipping, t.name, true)
	r.decide(Notice{t.name, "skip", parent})
	for _, name := range slices.Sorted(maps.Keys(t.children)) {
		delete(t.children, name)
		r.send(name, Reset{Topic: Topic(t.name), Skip: true})
	}
}

// copyFromState returns a copy that has no events up to the visible head, but the state there.
func (l *Log) copyFromState(f Follow) Copy {
	c := l.copyLogFor(f.Lineage, f.Head, 0)
	if l.visible > c.Base {
		c.Base, c.Anew, c.Notes = l.visible, true, l.allNotes(l.visible)
		c.born = l.born()
	}
	return c
}

// MaySkip reports whether a link may drop a topic's events from a sequence on because they are late. No
// state stands in for the events of a topic without keys, so they wait for as long as this log has them.
func (r *Relay) MaySkip(name string, first uint64) bool {
	t := r.topics[name]
	if t == nil {
		return true
	}
	l := t.target()
	hasKeys := l.ring != nil && l.ring.HasKeys()
	return hasKeys || first <= l.base
}

// MayYield reports whether a link may send other topics before a topic's late events from a sequence on:
// they cannot be skipped, and are far from being evicted.
func (r *Relay) MayYield(name string, first uint64) bool {
	if r.MaySkip(name, first) {
		return false
	}
	ring := r.topics[name].target().ring
	return ring != nil && !ring.NearsEviction(ringbuf.CursorAfter(first-1), r.wall(r.now))
}

// Reread returns events that were sent to a follower once more, for a link that has not kept them. It fails
// if the log has evicted one, or has left their branch.
func (r *Relay) Reread(name string, first uint64, last Position) (Entries, bool) {
	t := r.topics[name]
	if t == nil {
		return Entries{}, false
	}
	l := t.target()
	if first <= l.base || !l.has(last) || l.ended.Erased() {
		return Entries{}, false
	}
	return Entries{Topic: Topic(name), Entries: l.after(first-1, last.Seq), Visible: last.Seq}, true
}

// A skipMark says that a log begins after a skip. The zero value says that it does not.
type skipMark struct {
	upTo uint64 // the last event that was skipped
	at   int64  // Unix milliseconds; no skipped event was committed later
}

// skipMarkOf returns the skip after which a copy begins: this relay's own, or else its parent's.
func (r *Relay) skipMarkOf(m Begin, isOwn bool) skipMark {
	now := r.wall(r.now).UnixMilli()
	if m.Copy.Detail != nil {
		now = max(now, m.Copy.Detail.LastEvent) // the owner's clock may be ahead
	}
	if isOwn {
		return skipMark{m.Copy.Base, now}
	}
	return skipMark{m.SkippedUpTo, cmp.Or(m.SkippedAt, now)}
}

// noteSkip marks the log if it begins where this relay or its parent has skipped to.
func (l *Log) noteSkip(skip skipMark) {
	if skip.upTo > 0 && skip.upTo == l.base {
		l.isShort = true
		l.visibleRing().MarkSkipAt(time.UnixMilli(skip.at))
	}
}

// lastSkip returns the skip after which the log begins.
func (l *Log) lastSkip() skipMark {
	if l.ring != nil && l.ring.FollowsSkip() {
		return skipMark{l.base, l.ring.SkippedAt().UnixMilli()}
	}
	return skipMark{}
}

package agree

import (
	"slices"

	"freshet/ringbuf"
)

// A follower fetches a large state in parts, one at a time. So the parent holds no copy for it,
// and each part delays the parent's other topics only briefly.
//
//	follower ◄──Begin, InParts── parent      Entries flow from here on; the follower queues them
//	         ───NextState─────►
//	         ◄──StatePart──────              until one has Detail
//
// The parts are read from the live state. A key that changes meanwhile is left out, and arrives
// with the queued Entries, which the follower applies before it serves anybody.

type (
	// NextState asks for the state after a sequence, up to the Base of the Begin.
	NextState struct {
		Topic
		Serial      uint64 // of the Follow
		After, UpTo uint64
	}
	// StatePart answers NextState.
	StatePart struct {
		Topic
		Serial  uint64
		Entries []Entry
		Goal    uint64       // replaces Begin.Goal
		Detail  *StateDetail // nil: more parts follow
	}
)

const (
	statePartBytes = 512 << 10 // of events
	mostQueued     = 512 << 20 // bytes of Entries: twice the largest log. Beyond it, start over
)

// stateFetch is a Begin that waits for its state.
type stateFetch struct {
	begin  Begin
	parts  [][]Entry
	queued []Entries
	bytes  int // of queued
}

// copyForFollower is copyFor without entries, and without the state if that goes in parts.
func (r *Relay) copyForFollower(l *Log, to string, f Follow, fromState bool) (c Copy, inParts bool) {
	if fromState {
		c = l.copyFromState(f)
	} else {
		c = l.copyLogFor(f.Lineage, f.Head, 0)
	}
	if !c.Anew {
		return c, false
	}
	takesParts := r.supports(to, FeatureStateParts) && !f.Skip // parts need the events that follow
	if takesParts && l.ring != nil && c.Base <= l.visible && l.ring.StateBytes() > r.statePart {
		return c, true
	}
	c.State, c.Detail = l.checkpoint(0, c.Base)
	return c, false
}

func (r *Relay) askState(t *topic, after uint64) {
	u := &t.up
	u.asked = r.now
	r.send(u.parent, NextState{Topic(t.name), u.serial, after, u.fetch.begin.Copy.Base})
}

func (r *Relay) onNextState(t *topic, from string, m NextState) {
	l := t.target()
	if t.children[from] == nil || l.ring == nil {
		return // it was sent a Reset
	}
	part, at := StatePart{Topic: m.Topic, Serial: m.Serial, Goal: l.visible}, ringbuf.CursorAfter(m.After)
	query := ringbuf.StateQuery{UpTo: ringbuf.CursorAfter(m.UpTo), Bytes: r.statePart}
	if events, more, _ := l.ring.Changes(&at, query); more {
		part.Entries = stateEntries(events)
	} else {
		r.feedChildren(t, l.visible) // the changes of all keys that were left out
		part.Entries, part.Detail = l.checkpoint(m.After, m.UpTo)
	}
	r.send(from, part)
}

func (r *Relay) onStatePart(t *topic, from string, m StatePart) {
	u := &t.up
	fetch := u.fetch
	if t.role != follower || fetch == nil || u.parent != from || u.serial != m.Serial {
		return
	}
	fetch.parts = append(fetch.parts, m.Entries)
	if n := len(m.Entries); m.Detail == nil && n > 0 {
		r.askState(t, m.Entries[n-1].Seq)
		return
	}
	b := &fetch.begin
	b.Copy.State, fetch.parts = slices.Concat(fetch.parts...), nil
	u.fetch, b.InParts, b.Goal, b.Copy.Detail = nil, false, m.Goal, m.Detail
	r.onBegin(t, from, *b)
	for _, entries := range fetch.queued {
		r.onEntries(t, from, entries)
	}
}

// queueEntries keeps a message until the state is complete.
func (t *topic) queueEntries(m Entries) {
	const overhead = 256 // bytes of an Entry or a message, about
	fetch := t.up.fetch
	fetch.queued = append(fetch.queued, m)
	for i := range m.Entries {
		fetch.bytes += overhead + m.Entries[i].size()
	}
	if fetch.bytes += overhead; fetch.bytes > mostQueued {
		t.up = upstream{}
	}
}

package agree

import (
	"fmt"
	"slices"

	"freshet/ringbuf"
)

// An edge that begins a topic gets the state first, and the older events later. The package comment
// has the design.

const (
	// olderPartBytes is about the size of one olderEvents. A log up to this size is not worth a second
	// request: it fits into a new connection's first round trip.
	olderPartBytes = 16 << 10

	tagStateFirst  tag = 30 // Follow.StateFirst
	tagSkip        tag = 31 // Follow.Skip, Reset.Skip
	tagHasOlder    tag = 32 // Begin.HasOlder
	tagShortUpTo   tag = 33 // Have.ShortUpTo
	tagSkippedUpTo tag = 34 // Begin.SkippedUpTo
	tagSkippedAt   tag = 40 // Begin.SkippedAt
)

type (
	// olderRequest asks the parent for its events up to a sequence.
	olderRequest struct {
		Topic
		Serial uint64 // of the Follow
		UpTo   uint64
	}
	// olderEvents is a part of the answer. The last part has the rest of a Copy of the parent's log.
	olderEvents struct {
		Topic
		Serial uint64
		Copy   Copy
		IsLast bool
		Goal   uint64 // the state lacks the keys that have changed up to here
	}
)

// Backfill says whether the events before the beginning of a topic's log are still to come. With
// IsPending it precedes Opened. While that holds, a subscriber who needs them must wait.
type Backfill struct {
	Topic     string
	IsPending bool
	Log       *ringbuf.Ring // replaces the log, and has all its events at the same positions; nil: it stays
}

func (Backfill) decision() {}

// A backfill is the older events that an edge waits for.
type backfill struct {
	upTo    Position // the log's base
	serial  uint64   // of the Follow under which they were asked for; 0: they were not
	entries []Entry
	last    *olderEvents // nil: more parts follow

	skip skipMark // of the parent's Begin
}

// wantsStateFirst reports whether this relay may begin a topic without its older events.
func (r *Relay) wantsStateFirst(t *topic) bool {
	isNew := t.log.blank() && !t.opened && t.staged == nil
	return isNew && r.takesOlderLater(t)
}

// noteMissingOlder records which older events a log lacks after its parent's Begin, and whether they will come.
func (r *Relay) noteMissingOlder(t *topic, m Begin) {
	l := t.target()
	skip := r.skipMarkOf(m, r.skipping[t.name] && m.Copy.Anew)
	l.noteSkip(skip)
	if m.HasOlder {
		l.isShort = true
	}
	if m.HasOlder || r.mayHaveRestoredShort(t, m) {
		put(&r.backfills, t.name, &backfill{upTo: t.log.position(t.log.base)})
	}
	if b := r.backfills[t.name]; b != nil {
		b.skip = skip
	}
}

// mayHaveRestoredShort reports whether an edge continues a log from its disk that may lack older events. The
// history does not say why a log begins where it does, so the edge asks. Its parent usually has none to send.
func (r *Relay) mayHaveRestoredShort(t *topic, m Begin) bool {
	continuesDisk := !t.opened && !m.Copy.Anew && t.staged == nil
	return continuesDisk && t.log.base > 0 && r.takesOlderLater(t)
}

// takesOlderLater reports whether this relay can put older events before a topic's log.
func (r *Relay) takesOlderLater(t *topic) bool {
	return r.cfg.StateFirst && r.self().Role == Edge && t.damage == nil && !t.pinned && !isInternal(t.name)
}

// isWorthDeferring reports whether the state alone is much less than the whole log. The older events
// bring a state once more.
func (l *Log) isWorthDeferring(least int) bool {
	return l.ring != nil && l.ended == 0 && l.ring.LogBytes() > max(least, 2*l.ring.StateBytes())
}

// hasAllFor reports whether a follower needs none of the older events that this relay waits for, or
// can wait for them too.
func (r *Relay) hasAllFor(t *topic, f Follow) bool {
	b := r.backfills[t.name]
	return b == nil || f.StateFirst || f.Skip || f.Head >= b.upTo.Seq
}

// sendOlder answers an olderRequest.
func (r *Relay) sendOlder(t *topic, to string, q olderRequest) {
	l := t.target()
	last := olderEvents{Topic: q.Topic, Serial: q.Serial, IsLast: true, Goal: l.visible}
	if l.base < q.UpTo && q.UpTo <= l.visible {
		last.Copy = l.copyFor(nil, 0, q.UpTo)
		last.Copy.Records = nil // see serve
	}
	entries, size := last.Copy.Entries, 0
	first := 0
	for i := range entries {
		size += entries[i].size()
		if size >= r.olderPart {
			r.send(to, olderEvents{Topic: q.Topic, Serial: q.Serial, Copy: Copy{Entries: entries[first : i+1]}})
			first, size = i+1, 0
		}
	}
	last.Copy.Entries = entries[first:]
	r.send(to, last)
}

func (r *Relay) onOlderRequest(t *topic, from string, m olderRequest) {
	if c := t.children[from]; c != nil { // else it was sent a Reset
		c.older = &m
		t.mark(r)
	}
}

func (r *Relay) onOlderEvents(t *topic, from string, m olderEvents) {
	b := r.backfills[t.name]
	if b == nil || t.up.parent != from || b.serial != m.Serial || b.last != nil {
		return
	}
	b.entries = append(b.entries, m.Copy.Entries...)
	if m.IsLast {
		b.last = &m
	}
}

// advanceBackfill asks for the older events, puts them before the log, or gives them up. Each new
// parent is asked again.
func (r *Relay) advanceBackfill(t *topic) {
	b, l := r.backfills[t.name], t.log
	switch {
	case b == nil:
	case l.base != b.upTo.Seq || !l.has(b.upTo) || l.ended.Erased(): // they would be evicted, or are of a lost branch
		r.endBackfill(t, nil)
	case t.role == standby && t.standby.synced: // see completeForStandby
		r.endBackfill(t, nil)
	case !t.fed() || t.staged != nil:
	case !r.supports(t.up.parent, FeatureSkipping):
		r.endBackfill(t, nil)
	case b.serial != t.up.serial:
		*b = backfill{upTo: b.upTo, serial: t.up.serial, skip: b.skip}
		r.send(t.up.parent, olderRequest{Topic(t.name), b.serial, b.upTo.Seq})
	case b.last == nil || l.visible < b.last.Goal:
	case len(b.entries) == 0 || r.rejects(t, t.up.parent, l.fitOlder(&b.last.Copy, b.entries)):
		r.endBackfill(t, nil)
	default:
		t.log = l.rebuild(&b.last.Copy, b.last.Copy.Entries)
		t.log.noteSkip(b.skip)
		r.endBackfill(t, t.log.ring)
	}
}

func (r *Relay) endBackfill(t *topic, extended *ringbuf.Ring) {
	delete(r.backfills, t.name)
	if t.opened {
		r.decide(Backfill{Topic: t.name, Log: extended})
	}
	t.mark(r) // followers may wait for the same events
}

// fitOlder makes c a copy of the older entries and this log's. It returns an error unless they precede the log.
func (l *Log) fitOlder(c *Copy, older []Entry) error {
	if end := c.Base + uint64(len(older)); end != l.base {
		return fmt.Errorf("the older events end with event %d, not %d", end, l.base)
	}
	c.Lineage, c.Entries = l.spans, append(older, l.after(l.base, l.head())...)
	return l.fitSharing(c, 0)
}

// rebuild returns the log that this relay would have by now, had it begun with that copy. entries are
// all after the copy's base, up to this log's head.
func (l *Log) rebuild(c *Copy, entries []Entry) *Log {
	next := newLog(l.limits)
	if c.Base > 0 {
		next.restart(c.Base, c.Lineage)
		next.setState(c.State, c.Detail)
	}
	next.addRecords(c.Records)
	for _, m := range slices.Concat(c.Marks, l.newestPulls()) {
		next.notePull(m)
	}
	next.spans, next.ended, next.earliest = c.Lineage.upTo(l.head()), l.ended, l.earliest
	for _, e := range entries {
		next.append(&e)
	}
	next.apply(c.Notes)
	next.apply(l.allNotes(l.head()))
	if l.visible > next.visible {
		next.show(l.visible)
	}
	next.notes = l.notes // followers count them
	return next
}

// needsWholeCopy reports whether an edge that becomes the standby must ask as if it had no log.
func (t *topic) needsWholeCopy(m Enlist) bool {
	l := t.log
	shared, _ := common(l.spans, l.head(), m.Lineage, m.Head)
	return l.isShort && t.staged == nil && t.damage == nil && shared == l.head()
}

// completeForStandby takes the older events from a whole copy, and makes that a copy of what follows the log.
func (r *Relay) completeForStandby(t *topic, c *Copy) {
	l := t.log
	c.Common, c.Anew = l.head(), c.Base > l.head()
	if c.Base > l.visible {
		return
	}
	known := min(l.head()-c.Base, uint64(len(c.Entries)))
	t.log = l.rebuild(c, c.Entries[:known])
	r.endBackfill(t, t.log.visibleRing())
}

// shortUpTo returns Have.ShortUpTo.
func (l *Log) shortUpTo() uint64 {
	if l.isShort {
		return l.base
	}
	return 0
}

// olderEventsAt returns a relay whose log is a beginning of the best one, and has older events that
// both the best one and this candidate's lack; empty: there is none.
func (t *topic) olderEventsAt(best Have) (name string) {
	l := t.target()
	head := l.head()
	if shared, _ := common(l.spans, head, best.Lineage, best.Head); shared < head || head >= best.ShortUpTo {
		return ""
	}
	for other, a := range t.cand.answers {
		shared, _ := common(a.Lineage, a.Head, best.Lineage, best.Head)
		bridges := a.ShortUpTo == 0 && shared == a.Head && a.Head >= best.ShortUpTo
		if bridges && (a.Head > head || a.Head == head && other < name) {
			name, head = other, a.Head
		}
	}
	return name
}

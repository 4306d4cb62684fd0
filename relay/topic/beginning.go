package topic

import (
	"sync/atomic"
	"time"

	"freshet/ringbuf"
)

// A beginning is where a subscriber's stream begins.
type beginning struct {
	log     *revision
	cursor  ringbuf.Cursor
	catchup *catchup         // nil = none
	archive *archiveProgress // events from before the log, which are sent first; nil = none
	gap     gapReason        // why events are missing before it; "" = none are missing

	skipsToState bool // the state at the cursor takes the place of the events since the client's id
}

// hasState reports whether the state comes first, for another reason than a gap.
func (b *beginning) hasState(from Start) bool { return from.wantsState() || b.skipsToState }

// findBeginning finds the place where a client begins, and stores it in at, unless at was set meanwhile. If it must ask
// Config.Logs what an id means, it calls found after it has set at.
func (t *topic) findBeginning(from Start, sel *selector, at *atomic.Pointer[beginning], found func()) {
	var b beginning
	switch {
	case from.From == FromUnknown, from.After == firstPlace && from.digest != 0:
		b = t.beginUnknown()
	case from.After == "":
		b = t.beginAt(func(ring *ringbuf.Ring) ringbuf.Cursor { return from.in(ring, sel) })
		if from.From == FromStart && b.cursor.Seq() > sel.skipOthers(b.log.ring, ringbuf.Cursor{}).Seq() {
			b.gap = gapEvicted
		}
	default:
		b.log = t.log.Load()
		place, known := b.log.ring.Find(from.After)
		if at, ok := t.bridge(b.log.ring, from, sel, known); ok {
			b.cursor = at
			break
		}
		// An origin's id can stand for different places in different branches of the log. A position cannot.
		if known == ringbuf.Known && b.log.ring.Before(place).String() == from.After {
			b.resume(t, place, known)
			if t.log.Load() == b.log { // otherwise the log may have freed its events before they were read
				break
			}
		}
		t.set.config.Logs.Resume(t.logName(), from.After, func(r ringbuf.Route) {
			b := beginning{log: t.log.Load()}
			b.follow(t, r)
			if at.CompareAndSwap(nil, &b) {
				found()
			} else {
				b.discard(t)
			}
		})
		return
	}
	at.Store(&b)
}

// beginAt begins at a place in the current log.
func (t *topic) beginAt(place func(*ringbuf.Ring) ringbuf.Cursor) beginning {
	for {
		b := beginning{log: t.log.Load()}
		b.cursor = place(b.log.ring)
		if kept := t.oldest(b.log.ring); kept.Seq() > b.cursor.Seq() {
			b.cursor = kept
		}
		if t.log.Load() == b.log { // otherwise the log may have freed its memory before it was read
			return b
		}
	}
}

// oldest returns the place before the oldest event that is not too old. Those before it may still be there, but are about
// to be evicted.
func (t *topic) oldest(ring *ringbuf.Ring) ringbuf.Cursor {
	return t.firstFresh(ring, time.Now())
}

// beginUnknown begins with a gap and the oldest event.
func (t *topic) beginUnknown() beginning {
	b := t.beginAt((*ringbuf.Ring).Oldest)
	b.gap = gapUnknown
	return b
}

// resume begins at a place that was found in the log, or else with a gap.
func (b *beginning) resume(t *topic, at ringbuf.Cursor, found ringbuf.Found) {
	kept := t.oldest(b.log.ring)
	if found == ringbuf.Known && at.Seq() < kept.Seq() {
		found = ringbuf.Evicted
	}
	b.cursor = at
	if found != ringbuf.Known {
		b.cursor, b.gap = kept, gapReasonOf(found)
	}
}

// follow begins at the place of a route. The log must not change meanwhile.
func (b *beginning) follow(t *topic, r ringbuf.Route) {
	b.resume(t, ringbuf.CursorAfter(r.After), r.Found)
	if b.gap != "" {
		return
	}
	b.catchup = catchupOf(r)
	if b.catchup != nil {
		t.catchups.Add(1)
	}
	if r.Vanished {
		b.gap = gapUnknown
	}
}

// discard is called when the stream has begun, or will not begin.
func (b *beginning) discard(t *topic) {
	if b.catchup != nil {
		t.catchups.Add(-1)
	}
}

// isAtEnd reports whether the client has seen all of an ended topic.
func (b *beginning) isAtEnd(from Start) bool {
	return from.hasAll() && !b.skipsToState && b.gap == "" && (b.archive == nil || b.archive.over) && b.log.ring.Lag(b.cursor) == 0
}

// bridge returns the place of a client that needs no gap, though events after its id may be evicted.
func (t *topic) bridge(ring *ringbuf.Ring, from Start, sel *selector, found ringbuf.Found) (ringbuf.Cursor, bool) {
	switch {
	case from.offset != stateOffset{} && ring.HasKeys(): // the state will be extended
		return ring.Locate(from.After)
	case found == ringbuf.Known:
		return ringbuf.Cursor{}, false
	}
	return sel.bridge(ring, from.After, t.catchups.linearAfter.Load())
}

// findDigest replaces a gap by the place after the client's last event, if the log has that event
// under another position: it was read from the origin again. It returns how many events it has
// looked at.
func (b *beginning) findDigest(from Start) (visited int) {
	for c, head := b.log.ring.Oldest(), b.log.ring.Latest(); c.Seq() < head.Seq(); visited++ {
		if e, _, ok := b.log.ring.Step(&c); ok && e.OwnID && from.isAfter(e.ID) {
			b.cursor, b.gap = c, ""
			break
		}
	}
	return visited
}

// enter moves a new reader to its beginning.
func (r *reader) enter(b *beginning, from Start) {
	s, t := r.sub, r.sub.topic
	s.cursor, s.revision, r.ring = b.cursor, b.log.number, b.log.ring
	r.archived = t.set.config.Archive != nil && t.set.config.Archive.Has(t.name)
	r.setCatchup(b.catchup)
	b.discard(t)
	if from.Quiet {
		s.flags |= quiet
	}
	if from.Stateful {
		s.flags |= stateful
	}
	switch {
	case r.ring.Lag(s.cursor) == 0 || b.catchup != nil:
	case from.From == FromOldest || from.From == FromLast || from.From == FromSince:
		r.unread = unreadKept
	default:
		r.unread = unreadNext
	}
	if b.hasState(from) {
		r.oweState()
		continuesState := !b.skipsToState && from.offset != (stateOffset{}) && r.place() == from.After
		if continuesState {
			r.state.offset, r.state.begun = from.offset, true
			r.state.partial = from.Quiet && r.state.partial
		}
	}
	_, err := ringbuf.ParsePlace(from.After)
	r.atOriginID = from.After != "" && err != nil && !r.placesOnly
	r.archive = b.archive
	if r.archive != nil && r.placesOnly && from.After != "" && err != nil {
		r.archive.id = digestOf([]byte(from.After)).at(ringbuf.Position{})
	}
	r.last = []byte(r.openingID(from, b.gap != ""))
	if r.archive != nil && r.archive.over {
		r.leaveArchive()
	}
	if b.gap != "" {
		r.recoverFromGap(from.After, b.gap)
	}
}

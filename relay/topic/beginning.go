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
	catchup *catchup  // nil = none
	earlier *earlier  // events from before the log, which are sent first; nil = none
	gap     gapReason // why events are missing before it; "" = none are missing
}

// findBeginning finds the place where a client begins, and stores it in at, unless at was set meanwhile. If it must ask
// Config.Logs what an id means, it calls found after it has set at.
func (t *topic) findBeginning(from Start, at *atomic.Pointer[beginning], found func()) {
	var b beginning
	switch {
	case from.From == FromUnknown:
		b = t.beginUnknown()
	case from.After == "":
		if b = t.beginAt(from.in); from.From == FromStart && b.cursor.Seq() > 0 {
			b.gap = gapEvicted
		}
	default:
		b.log = t.log.Load()
		place, known := b.log.ring.Find(from.After)
		// An origin's id can stand for different places in different branches of the log. A position cannot.
		if known == ringbuf.Known && b.log.ring.Before(place).String() == from.After {
			b.resume(t, place, known)
			break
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
	return ring.Since(time.Now().Add(-t.set.config.Age))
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
	if b.catchup = catchupOf(r); b.catchup != nil {
		t.catchups.expect()
	}
	if r.Vanished {
		b.gap = gapUnknown
	}
}

// discard is called when the stream has begun, or will not begin.
func (b *beginning) discard(t *topic) {
	if b.catchup != nil {
		t.catchups.unexpect()
	}
}

// isAtEnd reports whether the client has seen all of an ended topic.
func (b *beginning) isAtEnd(from Start) bool {
	return from.hasAll() && b.gap == "" && b.log.ring.Lag(b.cursor) == 0
}

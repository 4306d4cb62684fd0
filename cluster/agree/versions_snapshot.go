package agree

import (
	"maps"
	"slices"
	"time"

	"freshet/ringbuf"
)

// A snapshot is read some time before it arrives, and other publishers go on meanwhile. So with Rule.Version
// it leaves a key alone if its item is outdated, or if it lacks the key and a recent value protects that.

// screenSnapshot returns the snapshot's values that count, and the topic's values that stay despite it. It deletes
// the latter from held, so that they are neither changed nor removed.
func (r *Relay) screenSnapshot(t *topic, v *versionRule, listed []Entry, held map[string]Entry) (values, kept []Entry) {
	maxAge := v.VersionFor
	if v.KeyTTL > 0 { // a displaced value gets no expiry
		maxAge = min(maxAge, v.KeyTTL)
	}
	lacked := t.displacedSince(r.clock.Add(-maxAge))
	maps.Copy(lacked, held)
	for e := range newestByKey(listed) {
		key, removes := ringbuf.KeyOf(e.Body)
		_, isHeld := lacked[string(key)]
		delete(lacked, string(key))
		switch {
		case removes && !v.hasVersion(e.Body): // it may only be there to name the topic
		case r.screen(t, v, e.Body):
			if newer, _ := t.newestOf(key); ringbuf.HeaderOf(newer.Body).Op == ringbuf.OpSet {
				kept = append(kept, newer)
			}
		case !removes:
			values = append(values, *e)
		case isHeld: // the key's removal is made from this entry, and must have its version
			held[string(key)] = *e
		}
	}
	for _, key := range slices.Sorted(maps.Keys(lacked)) {
		e := lacked[key]
		e.Original = t.target().rare.original(e.Seq)
		if v.isRecent(&e, r.clock) && v.hasVersion(e.Body) {
			kept = append(kept, e)
		}
	}
	for _, e := range kept {
		delete(held, stateKey(e))
	}
	return values, kept
}

// displacedSince returns the recent values that the state may have lost to a limit, as far as the log has them.
// Viewers still hold those, and a repair would take them away.
func (t *topic) displacedSince(since time.Time) map[string]Entry {
	l, values := t.target(), map[string]Entry{}
	from := max(l.before(since), l.newestReset()) // an earlier repair has settled what came before it
	for _, e := range l.after(from, l.lostBefore()) {
		key, _ := ringbuf.KeyOf(e.Body)
		if newest, _ := t.newestOf(key); ringbuf.HeaderOf(newest.Body).Op == ringbuf.OpSet {
			values[string(key)] = newest
		}
	}
	return values
}

// restatementsOf returns new events with the same values, without their ids and marks.
func restatementsOf(values []Entry) []Entry {
	again := make([]Entry, len(values))
	for i, e := range values {
		h, data := ringbuf.CutHeader(e.Body)
		h.Mark = ringbuf.Unmarked
		again[i].Body = append(h.Append(nil), data...)
	}
	return again
}

// stateCanHold reports whether a repair with these values would leave the state complete.
func (l *Log) stateCanHold(values []Entry) bool {
	last := Position{Epoch: l.spans.newest(), Seq: l.head() + uint64(len(values))}
	size := 0
	for _, e := range values {
		size += len(ringbuf.NewEvent(last, ringbuf.Entry{Body: e.Body, ID: e.ID, Settled: true}).Wire)
	}
	hasBytes := l.limits.Bytes <= 0 || size <= l.limits.Bytes/2
	return hasBytes && len(values) <= l.limits.Keys
}

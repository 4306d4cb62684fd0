package topic

import (
	"bytes"
	"cmp"
	"slices"
	"sync/atomic"
	"unicode/utf8"
	"unsafe"

	"freshet/origin/delta"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

// A differ computes the deltas of one pace, once for all of its readers:
//
//	the log grows ─▶ follow: copy each key's value ─▶ beat: a delta for each changed key ─▶ selection
//
// It keeps copies, because the ring may evict a key's value before the next one comes. It works in
// the pace's goroutines, never on an event loop, and only while it has readers. A viewer with deltas takes
// about 90 bytes more for each topic.
//
// The copies may take half of the budget. With a pace that conflates, a reader gets a whole value if it
// has fallen behind, or has joined between two changes of the key in one beat; see clientBases.
type differ struct {
	memory    *budget // static
	conflates bool    // static: a delta spans a beat, not an event

	readers  atomic.Int32
	requests atomic.Int32 // to follow the log; while it is positive, a goroutine does

	// guarded by the pace's selecting
	ring    *ringbuf.Ring // nil = it holds nothing
	at      ringbuf.Cursor
	keys    map[string]*keyValues
	changed []*keyValues // since the last beat
	deltas  []eventDelta // ascending; selections share it, so elements never change
	held    int          // of memory
}

// keyValues holds a key's newest event and, if the key has changed since the last beat, its base.
type keyValues struct {
	key          string
	newest, base keptEvent
	removed      bool   // by newest
	first        uint64 // the first event after base; 0 = the key is unchanged
}

type keptEvent struct {
	seq  uint64
	body []byte // nil = it is of no use for a delta, or there was no room
}

// An eventDelta is an event as a difference from an earlier one of its key.
type eventDelta struct {
	seq, base uint64
	first     uint64 // the key's first event after base
	body      []byte
}

const (
	deltasShare  = 4  // differs take at most 1/deltasShare of Config.Memory, in addition to it
	smallestBase = 48 // bytes of data; a delta of less is no shorter
	perKeptEvent = int(unsafe.Sizeof(keyValues{})) + 64
	perDelta     = 2 * int(unsafe.Sizeof(eventDelta{})) // the slice has spare room
)

// follow reads the log up to its head, and returns that.
func (d *differ) follow(ring *ringbuf.Ring) ringbuf.Cursor {
	head := ring.Latest()
	if d.readers.Load() == 0 {
		d.drop()
		return head
	}
	continues := d.ring == ring
	for continues && d.at.Seq() < head.Seq() {
		e, lost, ok := ring.Step(&d.at)
		h, data := ringbuf.CutHeader(e.Body)
		// A mark can remove keys from the state without an event for them.
		if continues = ok && lost == 0 && h.Mark == ringbuf.Unmarked; continues && len(h.Key) > 0 {
			d.note(&e, &h, data)
		}
	}
	// The state's limits evict keys without an event, too, so the map is rebuilt when it outgrows the state.
	if !continues || len(d.keys) > 2*ring.Keys()+len(d.changed)+16 {
		d.restart(ring, head)
	}
	return head
}

// restart takes the state at head as the bases.
func (d *differ) restart(ring *ringbuf.Ring, head ringbuf.Cursor) {
	d.drop()
	d.ring, d.at, d.keys = ring, head, map[string]*keyValues{}
	for c, more := (ringbuf.Cursor{}), true; more; {
		var events []ringbuf.Event
		events, more, _ = ring.Changes(&c, ringbuf.StateQuery{Since: head, UpTo: head, Bytes: 256 << 10})
		for i := range events {
			if h, data := ringbuf.CutHeader(events[i].Body); len(h.Key) > 0 {
				d.note(&events[i], &h, data)
			}
		}
	}
	d.finishChanges()
}

// drop frees everything.
func (d *differ) drop() {
	d.give(d.held)
	d.ring, d.keys, d.changed, d.deltas = nil, nil, nil, nil
}

// note makes an event its key's newest. data is the event's data lines.
func (d *differ) note(e *ringbuf.Event, h *ringbuf.Header, data []byte) {
	k := d.keys[string(h.Key)]
	useful := len(data) >= smallestBase && utf8.Valid(data) // clients replace invalid bytes
	if k == nil {
		if !useful || !d.take(len(h.Key)+perKeptEvent, d.memory.takeSpare) {
			return
		}
		k = &keyValues{key: string(h.Key)}
		d.keys[k.key] = k
	}
	if k.first == 0 {
		k.base, k.first = k.newest, e.At.Seq
		d.changed = append(d.changed, k)
	} else {
		d.give(len(k.newest.body))
	}
	k.newest, k.removed = keptEvent{seq: e.At.Seq}, h.Op == ringbuf.OpRemove
	if useful && d.take(len(e.Body), d.memory.takeSpare) {
		k.newest.body = bytes.Clone(e.Body)
	}
	if !d.conflates {
		d.finishChanges()
	}
}

// beat returns the deltas that readers may need until the next call.
func (d *differ) beat() []eventDelta {
	outdated := len(d.deltas)
	if !d.conflates && d.ring != nil {
		outdated, _ = searchDeltas(d.deltas, d.ring.Oldest().Seq()+1)
	}
	for i := range outdated {
		d.give(len(d.deltas[i].body) + perDelta)
	}
	if d.deltas = d.deltas[outdated:]; len(d.deltas) == 0 {
		d.deltas = nil
	}
	d.finishChanges()
	return d.deltas
}

// finishChanges computes the delta of each changed key, and makes its newest event the base.
func (d *differ) finishChanges() {
	slices.SortFunc(d.changed, func(a, b *keyValues) int { return cmp.Compare(a.newest.seq, b.newest.seq) })
	for _, k := range d.changed {
		if body := deltaBody(k.base.body, k.newest.body); body != nil && d.take(len(body)+perDelta, d.memory.take) {
			d.deltas = append(d.deltas, eventDelta{k.newest.seq, k.base.seq, k.first, body})
		}
		d.give(len(k.base.body))
		k.base, k.first = keptEvent{}, 0
		if k.removed {
			d.give(len(k.newest.body) + len(k.key) + perKeptEvent)
			delete(d.keys, k.key)
		}
	}
	clear(d.changed)
	d.changed = d.changed[:0]
}

func (d *differ) take(n int, take func(int) bool) bool {
	ok := take(n)
	if ok {
		d.held += n
	}
	return ok
}

func (d *differ) give(n int) {
	d.memory.give(n)
	d.held -= n
}

// deltaBody returns an event as a difference from another, or nil if that is no shorter.
func deltaBody(base, event []byte) []byte {
	if base == nil || event == nil {
		return nil
	}
	h := ringbuf.HeaderOf(event)
	h.Mark = ringbuf.Differs
	body, _ := sse.Event{Data: delta.Append(nil, ringbuf.DataOf(base), ringbuf.DataOf(event))}.AppendBody(h.Append(nil)) // data is always valid
	if len(body) >= len(event) {
		return nil
	}
	return body
}

func searchDeltas(deltas []eventDelta, seq uint64) (i int, found bool) {
	if last := len(deltas) - 1; last >= 0 && deltas[last].seq == seq { // as for nearly all readers
		return last, true
	}
	return slices.BinarySearchFunc(deltas, seq, func(d eventDelta, seq uint64) int { return cmp.Compare(d.seq, seq) })
}

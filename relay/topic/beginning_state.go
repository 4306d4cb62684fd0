package topic

import "freshet/ringbuf"

// With Request.CatchUp, a client that resumes gets the state in place of the events that it has
// missed, if those are catchUpRatio times as large and at least leastSkipped bytes.
const (
	catchUpRatio = 4
	leastSkipped = 1 << 10
)

// skipToState moves the beginning to the head, with the state, if the client would rather have that.
//
// A topic with an archive is always replayed. Its log may have begun in the middle of the archive, after a
// restart, and nothing records that. A client that has read across the restart has keys that the state lacks.
func (p *Pending) skipToState() {
	if archive := p.topic.set.config.Archive; archive != nil && archive.Has(p.topic.name) {
		return
	}
	b := p.beginning.Load()
	if b.catchup != nil || b.log != p.topic.log.Load() {
		return
	}
	ring := b.log.ring
	head := ring.Latest()
	isWhole := ring.HasKeys() && !ring.Partial() && !ring.Outdated(p.filter)
	ratio := catchUpRatio
	if b.gap == gapEvicted { // the state would follow the gap anyway, and a log may be too small for four of it
		ratio = 1
	}
	if !isWhole || !p.isStateSmaller(ratio, ring, b.cursor, head) {
		return
	}
	skipping := &beginning{log: b.log, cursor: head, skipsToState: true}
	if b.gap != gapEvicted { // the state makes up for evicted events, but an unknown id is news to the client
		skipping.gap = b.gap
	}
	p.beginning.Store(skipping)
}

// isStateSmaller reports whether the selected events after a place are ratio times as large as the
// selected values at head.
func (s *selector) isStateSmaller(ratio int, ring *ringbuf.Ring, after, head ringbuf.Cursor) bool {
	enough := max(leastSkipped, ratio*ring.StateBytes())
	missed := s.selectedBytes(ring, after, head, enough)
	switch {
	case missed >= enough:
		return true
	case missed < leastSkipped || s.filter == nil:
		return false
	}
	room := missed / ratio
	query := ringbuf.StateQuery{Filter: s.filter, Since: head, UpTo: head, Bytes: room}
	values, more, _ := ring.Changes(new(ringbuf.Cursor), query)
	s.visited += len(values)
	return !more && wireBytes(values) <= room
}

// selectedBytes returns the size of the selected events in (c, upTo]. It stops counting at enough.
func (s *selector) selectedBytes(ring *ringbuf.Ring, c, upTo ringbuf.Cursor, enough int) (size int) {
	var room [64]ringbuf.Event
	for size < enough && c.Seq() < upTo.Seq() {
		if s.filter == nil {
			run, events, lost := ring.Next(&c, enough-size)
			if events == 0 && lost == 0 { // the ring was replaced
				break
			}
			size += len(run)
			continue
		}
		events, lost := s.fetch(ring, nil, &c, upTo, room[:0])
		if lost {
			c = ringbuf.CursorAfter(max(c.Seq()+1, ring.Oldest().Seq()))
		} else if len(events) == 0 {
			break
		}
		size += wireBytes(events)
	}
	return size
}

func wireBytes(events []ringbuf.Event) (size int) {
	for i := range events {
		size += len(events[i].Wire)
	}
	return size
}

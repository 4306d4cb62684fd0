package topic

import (
	"time"

	"freshet/ringbuf"
)

// asksForSkipped reports whether the client asks for retained events that this edge or mirror has skipped.
// Evicted events cause no gap for such a client, but these are events that a hub would send.
func (p *Pending) asksForSkipped(b *beginning) bool {
	ring := b.log.ring
	if !ring.FollowsSkip() || p.from.After != "" || b.cursor != ring.Oldest() {
		return false
	}
	newestSkipped := ring.SkippedAt()
	if last := ring.LastEvent(); last.Before(newestSkipped) {
		newestSkipped = last
	}
	age := ring.Limits().Age
	haveExpired := age > 0 && time.Since(newestSkipped) > age
	haveOtherKeys := p.skipOthers(ring, ringbuf.Cursor{}).Seq() >= b.cursor.Seq()
	if haveExpired || haveOtherKeys {
		return false
	}
	switch p.from.From {
	case FromOldest:
		return true
	case FromStart:
		return b.gap == gapEvicted
	case FromLast:
		return !p.selectsAtLeast(ring, p.from.Last)
	case FromSince:
		return !newestSkipped.Before(p.from.Since.Truncate(time.Millisecond))
	}
	return false
}

// selectsAtLeast reports whether the log has n selected events.
func (s *selector) selectsAtLeast(ring *ringbuf.Ring, n int) bool {
	if s.filter == nil || ring.Len() < n {
		return ring.Len() >= n
	}
	var room [64]ringbuf.Event
	for c, head := ring.Oldest(), ring.Latest(); n > 0 && c.Seq() < head.Seq(); {
		events, lost := ring.Select(s.filter, &c, head, room[:0])
		if lost {
			break
		}
		s.visited += len(events)
		n -= len(events)
	}
	return n <= 0
}

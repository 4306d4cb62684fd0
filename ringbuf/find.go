package ringbuf

// Found says what a ring knows about an id.
type Found uint8

const (
	Known   Found = iota // the ring has all events after this one
	Evicted              // the event was in this log, but some events after it are evicted
	Ahead                // a position that the log has not reached yet
	Unknown              // the ring knows no event with this id
)

// Find looks up the event that a client saw last, by position or id. The client continues at the cursor:
// after the event if it is Known, before the oldest event if it is Evicted or Unknown, after the newest event
// if it is Ahead.
func (r *Ring) Find(id string) (Cursor, Found) {
	c, found := r.locate(id)
	if found == Known {
		return r.resume(c.after)
	}
	return c, found
}

// Locate returns the place after the event with this position or id, even if later events are
// evicted. ok is false where Find reports Ahead or Unknown.
func (r *Ring) Locate(id string) (c Cursor, ok bool) {
	c, found := r.locate(id)
	return c, found == Known
}

func (r *Ring) locate(id string) (Cursor, Found) {
	at, isPosition := parsePosition(id)
	head := r.head.Load()
	v := r.view.Load()
	if isPosition {
		if i := v.lineage.branch(at.Epoch); i >= 0 {
			switch {
			case at.Seq < v.lineage.before(i) || at.Seq > v.lineage.last(i):
				return r.Oldest(), Unknown // of a branch that did not become part of the log
			case at.Seq > head:
				return r.Latest(), Ahead
			}
			return Cursor{after: at.Seq}, Known
		}
	}
	if id != "" {
		if seq, ok := r.lookup(v, head, id, hashID(id)); ok {
			return Cursor{after: seq}, Known
		}
	}
	if newest := v.lineage.newest(); isPosition && at.Epoch > newest && at.Seq > head {
		return r.Latest(), Ahead
	}
	return r.Oldest(), Unknown
}

// resume returns the place after the event with sequence seq. That must not exceed the head.
func (r *Ring) resume(seq uint64) (Cursor, Found) {
	if oldest := r.oldest.Load(); seq+1 < oldest {
		return Cursor{after: oldest - 1}, Evicted
	}
	return Cursor{after: seq}, Known
}

// Lookup returns the event with this id or position, if the ring has it.
func (r *Ring) Lookup(id string) (Event, bool) {
	head := r.head.Load()
	v := r.view.Load()
	if at, ok := parsePosition(id); ok && v.lineage.branch(at.Epoch) >= 0 {
		return r.At(at)
	}
	if id != "" {
		if seq, ok := r.lookup(v, head, id, hashID(id)); ok {
			return r.get(seq)
		}
	}
	return Event{}, false
}

// At returns the event at a position, if the ring has it.
func (r *Ring) At(p Position) (Event, bool) {
	if e, ok := r.get(p.Seq); ok && e.At == p {
		return e, true
	}
	return Event{}, false
}

// get returns the event with sequence seq, if the ring has it.
func (r *Ring) get(seq uint64) (Event, bool) {
	head := r.head.Load()
	v := r.view.Load()
	if seq > head || seq < r.oldest.Load() {
		return Event{}, false
	}
	s, i := v.entry(seq)
	return s.event(i, v.lineage.at(seq)), true
}

// ID returns the id of the event at p. If the event is gone, it returns the position as text, which Find accepts as
// well. But the ring always knows the id of the newest event.
func (r *Ring) ID(p Position) string {
	head := r.head.Load()
	v := r.view.Load()
	if p.Seq <= head && v.lineage.at(p.Seq) == p {
		if v.evicted.id != "" && v.evicted.seq == p.Seq {
			return v.evicted.id
		}
		if v.holds(p.Seq) {
			s, i := v.entry(p.Seq)
			if id := s.originID(i); id != nil {
				return string(id)
			}
		}
	}
	return p.String()
}

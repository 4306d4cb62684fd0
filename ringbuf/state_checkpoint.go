package ringbuf

// A Checkpoint is a ring's state up to a sequence. Another ring that restores it and appends the
// events after that sequence has the same state, and reports the same gaps to filtered readers.
type Checkpoint struct {
	Events  []Event  // values and tombstones, in the order of the log
	Changed []KeySeq // the newest event, up to the checkpoint, of keys that are not in Events
	Horizon Horizon

	LastEvent int64 // Ring.LastEvent of the whole log, in Unix milliseconds; 0 = unknown
}

// KeySeq names an event of a key.
type KeySeq struct {
	Key string
	Seq uint64
}

// A Horizon bounds what a Checkpoint leaves out. Its numbers are sequences; 0 = there is none.
type Horizon struct {
	Keyed   uint64 // the newest event of any key that the checkpoint does not name
	Unkeyed uint64 // the newest event without a key
	Control uint64 // the newest control event
	Gap     uint64 // the newest gap of the origin

	// The state is partial if LostBefore > Restated.
	LostBefore uint64 // values before it may be missing
	Restated   uint64 // events before it do not matter to the state

	Snapshot bool // the state is a snapshot and all that followed
}

// Checkpoint returns the state up to upTo, which must not be before Oldest. It holds back the
// writer while it runs.
func (r *Ring) Checkpoint(upTo Cursor) Checkpoint { return r.CheckpointAfter(Cursor{}, upTo) }

// CheckpointAfter is Checkpoint for a caller that has read the events up to after with Changes.
// upTo may have been evicted since then.
func (r *Ring) CheckpointAfter(after, upTo Cursor) Checkpoint {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, v, end := r.state.Load(), r.view.Load(), upTo.after
	if s == nil {
		floor := r.unindexed.Load()
		return Checkpoint{Horizon: Horizon{Keyed: floor, Unkeyed: end, Control: floor}, LastEvent: r.lastEvent.Load()}
	}
	c := Checkpoint{
		Horizon:   Horizon{s.floor, s.unkeyed, s.control.newestUpTo(end), s.gap.Load(), s.lostBefore.Load(), s.restated.Load(), s.snapshot},
		LastEvent: r.lastEvent.Load(),
	}
	for _, seq := range s.keyGaps {
		if seq <= end { // a checkpoint cannot name the key, so the gap counts for all
			c.Horizon.Gap = max(c.Horizon.Gap, seq)
		}
	}
	if end >= r.oldest.Load() {
		c.Horizon.Unkeyed = end
	}
	first := s.after(after.after)
	c.Events = make([]Event, 0, max(0, s.inRing-s.unused-first))
	for i := first; i < len(s.order); i++ {
		e := &s.order[i]
		if k := e.record; e.role != superseded && e.seq <= end {
			c.Events = append(c.Events, e.event(v))
		} else if k != nil && k != &s.control && k.newest == e.seq && !k.forgotten {
			if seq := k.newestUpTo(end); seq != s.floor {
				c.Changed = append(c.Changed, KeySeq{k.key, seq})
			}
		}
	}
	return c
}

// Restore replaces the state by that of another ring of the topic. It ignores events after the
// head, and copies events that this ring lacks.
func (r *Ring) Restore(c Checkpoint) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.restoreLastEvent(&c)
	v, base, keeps := r.view.Load(), r.oldest.Load()-1, r.limits.Keys > 0
	s := newState(0, 0)
	s.order = make([]slot, 0, len(c.Events))
	s.lostBefore.Store(c.Horizon.LostBefore)
	s.restated.Store(c.Horizon.Restated)
	s.gap.Store(c.Horizon.Gap)

	// Replay the events that the ring lacks, as if each were appended and evicted.
	events, last := c.Events, uint64(0)
	for ; len(events) > 0 && events[0].At.Seq <= base; events = events[1:] {
		if e := events[0]; e.At.Seq > last {
			h := c.headerOf(e.Body)
			last = e.At.Seq
			s.add(&h, last, len(e.Wire), keeps)
			s.evict(last, func() Event { return e })
		}
	}
	evicted := func(k *keyed, seq uint64) { k.newest, k.evicted = min(seq, base), min(seq, base) }
	for _, changed := range c.Changed {
		if k := s.record([]byte(changed.Key)); k.slot == noSlot {
			evicted(k, changed.Seq)
		}
	}
	evicted(&s.control, c.Horizon.Control)
	s.unkeyed = min(c.Horizon.Unkeyed, base)
	floor := max(s.floor, min(c.Horizon.Keyed, base))

	// Index the ring's own events. The checkpoint does not say what preceded those of its keys.
	s.floor = base
	for seq := base + 1; seq <= r.head.Load(); seq++ {
		e := v.event(seq)
		current := len(events) > 0 && events[0].At.Seq == seq
		if current {
			events = events[1:]
		}
		if h := c.headerOf(e.Body); !h.isPlain() || current {
			s.add(&h, seq, len(e.Wire), current && keeps)
		}
	}
	s.floor = floor
	s.limit(&r.limits)

	r.unindexed.Store(max(floor, s.control.evicted))
	if len(s.byKey)+s.values.count > 0 || s.lostBefore.Load() > 0 {
		r.hasKeys.Store(keeps)
	} else if len(s.order) == 0 && s.control.evicted <= floor { // one number says it all
		s = nil
	}
	r.replaceState(s)
}

// headerOf ignores the mark of a snapshot that the state has given up for its limits.
func (c *Checkpoint) headerOf(body []byte) Header {
	h := HeaderOf(body)
	if h.Mark == Replaces && !c.Horizon.Snapshot {
		h.Mark = Unmarked
	}
	return h
}

// SetState is Restore for the events that State returned. Nothing is known of other evicted events.
func (r *Ring) SetState(events []Event) {
	r.Restore(Checkpoint{Events: events, Horizon: Horizon{Keyed: Everything, Unkeyed: Everything, Control: Everything}})
}

package views

import (
	"freshet/origin"
	"freshet/ringbuf"
)

// A view that has never read a source begins with the source's state as of one delay ago. For a
// program that is not always enough: a state has only the last patch of each key, and no event without
// a key. So the program first runs over the retained events, without output; for a view without one,
// the programs that read its output do. If the state alone would leave an output with other values, the
// view begins with the oldest event instead.

// A place is a key of an output topic.
type place struct{ topic, key string }

// A trial is a run of programs over all that a source has.
type trial struct {
	programs []writer
	events   []ringbuf.Event // that are left: the state and the retained ones, in order
	inState  map[uint64]bool // by sequence

	// skipped has the places whose newest value so far comes from an event that would be skipped.
	skipped map[place]bool
	// merges says that an item was a patch. That settles the matter, and ends the trial.
	merges bool
}

// start places a reader whose source has no record.
func (r *reader) start(programs []writer) {
	ring := r.log.Ring
	at := ring.Since(r.began.Add(-r.Delay))
	created := int64(ring.Before(ringbuf.CursorAfter(1)).Epoch >> ringbuf.RandomBits)
	if at.Seq() == 0 || at == ring.Oldest() && created >= r.began.Unix() {
		return // the view is older than the topic, and is owed all events
	}
	r.startAt(at, false)
	if len(programs) == 0 {
		return
	}
	r.trial = &trial{programs: programs, inState: map[uint64]bool{}, skipped: map[place]bool{}}
	var state []ringbuf.Event
	for _, in := range r.queue {
		if in.restated {
			state = append(state, in.Event)
			r.trial.inState[in.At.Seq] = true
		}
	}
	r.trial.events = inOrder(state, retained(ring, ringbuf.CursorAfter(r.log.Head)))
}

// startAt begins with the state as of a place. merges says that a program outputs patches.
func (r *reader) startAt(at ringbuf.Cursor, merges bool) {
	ring := r.log.Ring
	r.progress = progress{cursor: at, wholeAfter: at.Seq()}
	if at.Seq() == 0 {
		return
	}
	r.queue = r.stateAt(at, at)
	r.losses.keyLost = r.isList() && ring.MissedUnkeyed(ringbuf.Cursor{})
	if merges { // any key may lack its first patches, so the gap follows all retained ones
		r.cursor = ringbuf.CursorAfter(r.log.Head)
		for _, e := range retained(ring, r.cursor) {
			if e.At.Seq > at.Seq() {
				r.queue = append(r.queue, r.inputOf(&e, true))
			}
		}
	}
	if merges || isMarked(ring) {
		r.queue = append(r.queue, r.ownGap("gap", at))
	}
}

// try continues the trial, and reports whether it is over. The step then has the reader's new place.
func (s *step) try() bool {
	r, t := s.reader, s.trial
	for len(t.events) > 0 && !t.merges {
		if s.round.mustYield() {
			return false
		}
		e := t.events[0]
		t.events = t.events[1:]
		if ringbuf.IsControl(e.Body) {
			continue
		}
		for _, p := range t.programs {
			items, _ := p.run(s.round.runner, nil, p.sources, e.Body) // if the event counts, it fails again
			t.note(items, t.inState[e.At.Seq] || e.At.Seq > r.cursor.Seq())
		}
	}
	r.trial = nil
	if t.merges || len(t.skipped) > 0 {
		r.startAt(r.log.Ring.Oldest(), t.merges)
	}
	s.progress = r.progress
	return true
}

// note takes the items of an event. passes says that a start from the state passes that event on.
func (t *trial) note(items []origin.Output, passes bool) {
	for i := range items {
		e := &items[i].Event
		t.merges = t.merges || isPatch(&items[i])
		switch at := (place{e.Topic, e.Key}); {
		case e.Key == "":
		case passes || e.Remove:
			delete(t.skipped, at)
		default:
			t.skipped[at] = true
		}
	}
}

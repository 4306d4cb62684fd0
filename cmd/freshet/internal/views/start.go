package views

import (
	"slices"
	"time"

	"freshet/origin"
	"freshet/ringbuf"
)

// A view that has never read a source begins with the source's state as of one delay ago. For a
// program that is not always enough: a state has only the last patch of each key, and no event without
// a key. So the program first runs over the retained events, without output; for a view without one,
// the programs that read its output do. If the state alone would leave an output with other values, the
// view begins with the oldest event instead.
//
// A view without a program may have begun with the state, or conflated, when nothing needed more. Its record
// says so, and a later view that finds patches in its output treats the earlier ones as evicted.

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
func (r *reader) start(all layout) {
	ring, programs := r.log.Ring, all.programsOf(r.rules, r.topic)
	at := ring.Since(r.began.Add(-r.Delay))
	if at.Seq() == 0 || at == ring.Oldest() && !existedBefore(ring, r.began) {
		// The view is owed all events. But a copy that is older than the view may have skipped some.
		first, _, _ := ring.Step(new(ring.Oldest()))
		if first.Commit.After(r.began) || len(all.copiersOf(r.topic)) == 0 {
			return
		}
		at = ringbuf.Cursor{}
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

// existedBefore reports whether a log is known to be older than the second of a time. Its oldest epoch may not
// show that: it can be ahead of the clock, or not be the first.
func existedBefore(ring *ringbuf.Ring, t time.Time) bool {
	isEarlier := func(known time.Time) bool { return !known.IsZero() && known.Unix() < t.Unix() }
	drawn := time.Unix(int64(ring.Before(ringbuf.CursorAfter(1)).Epoch>>ringbuf.RandomBits), 0)
	oldest, _, _ := ring.Step(new(ring.Oldest()))
	if isEarlier(drawn) || isEarlier(ring.LastEvent()) || isEarlier(oldest.Commit) {
		return true
	}
	return slices.ContainsFunc(ring.Checkpoint(ring.Oldest()).Events, func(e ringbuf.Event) bool { return isEarlier(e.Commit) })
}

// startAt begins with the state as of a place. lacksPatches says that a program outputs patches, and
// earlier ones are gone.
func (r *reader) startAt(at ringbuf.Cursor, lacksPatches bool) {
	ring := r.log.Ring
	r.progress = progress{cursor: at, wholeAfter: at.Seq(), reviews: r.reviews}
	if at.Seq() == 0 && !lacksPatches {
		return
	}
	r.queue = r.stateAt(at, at)
	r.losses.skipped = uint64(len(r.queue)) < at.Seq()
	r.losses.keyLost = r.isList() && ring.MissedUnkeyed(ringbuf.Cursor{})
	if lacksPatches { // any key may lack its first patches, so the gap follows all retained ones
		r.cursor = ringbuf.CursorAfter(r.log.Head)
		for _, e := range retained(ring, r.cursor) {
			if e.At.Seq > at.Seq() {
				r.queue = append(r.queue, r.inputOf(&e, true))
			}
		}
	}
	if lacksPatches || isMarked(ring) {
		r.queue = append(r.queue, r.markGap("gap", at, ringbuf.Cursor{}))
	}
}

// try continues the trial, and reports whether it is over.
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
	return true
}

// endTrial gives the reader and the step the place that the trial has found.
func (s *step) endTrial() *need {
	r, t := s.reader, s.trial
	oldest := r.log.Ring.Oldest()
	lacksPatches := t.merges && oldest.Seq() > 0
	if t.merges && !lacksPatches {
		var need *need
		lacksPatches, need = s.round.hasSkipped(s.topic)
		if need != nil {
			return need
		}
	}
	r.trial = nil
	if t.merges || len(t.skipped) > 0 {
		r.startAt(oldest, lacksPatches)
	}
	s.progress = r.progress
	return nil
}

// hasSkipped reports whether a topic is a copy that lacks some of its source's events.
func (r *round) hasSkipped(topic string) (bool, *need) {
	for _, w := range r.layout.copiersOf(topic) {
		sources := []string{w.sources}
		if w.isList() {
			var listed bool
			sources, listed = r.listings[w.sources]
			if !listed {
				return false, &need{sources: w.sources}
			}
		}
		for _, source := range sources {
			cursors := r.cursors[source]
			if cursors == nil {
				return false, &need{cursors: source}
			}
			e, _ := cursors.Newest(w.name)
			if rec, _ := parseRecord(e.Body); rec.losses.skipped {
				return true, nil
			}
			if skipped, need := r.hasSkipped(source); skipped || need != nil {
				return skipped, need
			}
		}
	}
	return false, nil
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

package views

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"freshet/origin"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

// A harmless gap outdates no value of its topic: events are missing, and the values that they changed follow.
// A program may have made anything of those events, so its outputs get a gap as at any loss. But the source
// does not restate its unchanged values, and their outputs would stay marked. So the reader confirms them:
// it runs the program over the source's state, and restates each marked value that comes out the same.
//
// It first waits for the changed values. The one from before the gap would confirm what a filter has made of
// it, although a lost event may have passed the filter since. And it changes no value, so an item without a
// key, a patch or an end is never repeated.
//
// Like a review, this compares logs as they are, and can be repeated. It does so only while no input is due,
// since a former owner may have passed on a later loss.

// confirmWait is how long after a harmless gap the source has committed the values that have changed.
const confirmWait = 2 * time.Second

func isHarmlessGap(h *ringbuf.Header) bool {
	outdatesNothing := h.GapKey != nil && *h.GapKey == ""
	return h.Reason == ringbuf.GapOrigin && !h.Partial && outdatesNothing
}

// planConfirmation is called at each loss. After any other than a harmless gap, the state proves nothing.
func (s *step) planConfirmation(h *ringbuf.Header) {
	s.losses.unconfirmed = s.program != nil && isHarmlessGap(h)
	if s.losses.unconfirmed {
		passedAt := s.dueAfter(s.current.Commit, s.arrivals.of(s.current.At.Seq))
		s.confirmAt = passedAt.Add(confirmWait + s.round.layout.conflationOf(s.topic))
	}
}

// conflationOf returns how far the views that copy to a topic can put an event behind the one before it.
func (l layout) conflationOf(topic string) (longest time.Duration) {
	for _, w := range l.copiersOf(topic) {
		longest = max(longest, w.Every+l.conflationOf(w.sources))
	}
	return longest
}

// confirmationDue returns when the outputs are confirmed; zero = they need not be, or inputs come first.
func (p *progress) confirmationDue(r *reader, now time.Time) time.Time {
	if !p.losses.unconfirmed || len(p.queue) > 0 {
		return time.Time{}
	}
	if p.cursor.Seq() < r.log.Head {
		next, lost, _ := r.log.Ring.Step(new(p.cursor))
		if lost > 0 || !r.dueOf(next.Commit, now).After(now) {
			return time.Time{}
		}
	}
	return p.confirmAt
}

// confirm restates the marked values that the source's state still yields, if that is due.
func (s *step) confirm() *need {
	if s.losses.unconfirmed && s.confirmAt.IsZero() { // the gap was a former owner's
		s.confirmAt = s.now.Add(confirmWait + s.round.layout.conflationOf(s.topic))
	}
	due := s.confirmationDue(s.reader, s.now)
	if due.IsZero() || due.After(s.now) {
		return nil
	}
	if s.yielded == nil {
		s.yielded = s.yieldedValues()
	}
	if s.round.stopping() { // a successor repeats it
		return nil
	}
	topics := slices.Sorted(maps.Keys(s.yielded))
	if need := s.round.needRings(topics...); need != nil {
		return need
	}
	for _, out := range s.round.batch { // the rings lack these
		values := s.yielded[sse.TopicOfLog(out.Log)]
		if len(values) == 0 {
			continue
		}
		if ringbuf.IsControl(out.Entry.Body) {
			return nil
		}
		key, _ := ringbuf.KeyOf(out.Entry.Body)
		delete(values, string(key))
	}
	for _, topic := range topics {
		s.restateMarked(topic, s.yielded[topic])
	}
	s.losses.unconfirmed = false
	return nil
}

// restateMarked appends the outdated values of an output that equal the given ones, in their old order.
// Their numbers follow from the output's head, so that its owner drops those of a second reader.
func (s *step) restateMarked(topic string, values map[string][]byte) {
	ring := s.round.ringOf(topic)
	number := ring.Head().Seq
	lastGap, gappedKeys := ring.OriginGaps()
	var marked []ringbuf.Event
	for key, body := range values {
		e, found := ring.Newest(key)
		isOutdated := e.At.Seq < lastGap || gappedKeys[key]
		if found && isOutdated && isSameValue(body, e.Body) {
			marked = append(marked, e)
		}
	}
	slices.SortFunc(marked, func(a, b ringbuf.Event) int { return cmp.Compare(a.At.Seq, b.At.Seq) })
	for _, e := range marked {
		number++
		s.emitAs(s.publishKey("confirm"), number, sse.LogName(topic), slices.Clone(e.Body))
	}
}

// yieldedValues returns the whole values that the program makes of the source's state at the cursor, by
// topic and key. It leaves out those that come from an outdated value.
func (s *step) yieldedValues() map[string]map[string][]byte {
	yielded := map[string]map[string][]byte{}
	if s.log.Ring.Partial() { // its repair will restate all values
		return yielded
	}
	isOutdated := s.outdatedAtCursor()
	var items []origin.Output
	for _, in := range s.stateAt(s.cursor, s.cursor) {
		if s.round.stopping() {
			break
		}
		var err error
		items, err = s.run(s.round.runner, items[:0], s.topic, in.Body)
		if err != nil || ringbuf.IsControl(in.Body) {
			continue
		}
		for i := range items {
			made := &items[i].Event
			if items[i].Kind != origin.OutputItem || made.Key == "" {
				continue
			}
			values := yielded[made.Topic]
			body, err := s.bodyOf(made)
			isWhole := err == nil && !made.Remove && !isPatch(&items[i])
			if isWhole && !isOutdated(&in.Event) {
				put(&values, made.Key, body)
				yielded[made.Topic] = values
			} else {
				delete(values, made.Key)
			}
		}
	}
	return yielded
}

// outdatedAtCursor returns a test for the source's values that a gap has outdated.
func (s *step) outdatedAtCursor() func(*ringbuf.Event) bool {
	lastGap, gappedKeys := s.log.Ring.OriginGaps()
	keyGaps := map[string]uint64{}
	if s.Delay > 0 { // the state forgets a key's gap at its next value, which may not be due yet
		for _, e := range retained(s.log.Ring, s.cursor) {
			if key := ringbuf.HeaderOf(e.Body).GapKey; key != nil {
				keyGaps[*key] = e.At.Seq
			}
		}
	}
	return func(e *ringbuf.Event) bool {
		key, _ := ringbuf.KeyOf(e.Body)
		return e.At.Seq < max(lastGap, keyGaps[string(key)]) || gappedKeys[string(key)]
	}
}

package views

import (
	"hash/crc32"
	"maps"
	"slices"
	"time"

	"freshet/origin/sse"
	"freshet/ringbuf"
)

// A loss is a source's gap, an eviction, or a failed run of the program. What the lost events would
// have changed follows from what the program has written, never from its text:
//
//	without a program     the default output, and there the keys that the source's gap concerns
//	a list                the key of the source's name, if the list has only such keys; else all keys
//	a prefix              the default output, and all that exist below the prefix but are no default output
//	a source has strayed  all keys of the list, or all topics below the prefix
//
// As with a feed, the topics come from the cluster's index, a topic whose newest event is a gap gets no
// second one, and a topic that begins in the backlog behind a loss gets the gap first. Unlike a feed, a
// view repeats its steps after a failover and must then output the same. So its backlog is measured in
// commit times and recorded, while a feed's ends when the provider pauses.

const (
	backlogTime = time.Second // events that were committed so soon after a loss are its backlog
	listingAge  = time.Second // for so long, the index is not asked again
	maxFailed   = 256         // keys of a source whose loss is remembered
)

// losses is what a reader knows about the reach of its losses. It is recorded with the cursor.
type losses struct {
	// backlogUntil is the commit time at which the backlog of the newest loss ends. An event before it
	// may not be the first for its topic or key, though the output has no other.
	backlogUntil time.Time
	// keyLost says that events were lost since the source last wrote the key of its name to the list.
	keyLost bool
	// strays says that the source has written to another key of the list than that of its name, or to
	// another source's default output. It is never cleared, since those values stay.
	strays bool
	// damaged says that the source has lost events that the view never read, as at a restore, and was not
	// restated since.
	damaged bool
	// failed has the checksums of the source's keys on which the program has failed, and which have had no
	// item since; the oldest first. Copies of progress share it, so it is never changed in place.
	failed []uint32
	// skipped says that the view has left out events: it began with the source's state, or has conflated.
	skipped bool
	// missing has the outputs that may lack a key of the source, until a check finds that they do not.
	missing scope
	// opening is how the source begins its keys.
	opening opening
	// unconfirmed says that the newest loss is a harmless gap, whose marks await step.confirm.
	unconfirmed bool
}

// An opening says whether a patch for an unknown key is the sign of a lost value.
type opening uint8

const (
	opensUnknown   opening = iota // the source has written no value
	opensWhole                    // it has written whole values, and begun no key with a patch
	opensWholeLost                // the same, and events were lost since its last restatement: that is the sign
	opensWithPatch                // it has begun a key with a patch; this is final
)

// fail notes that an event of the source's key is lost. The key can be empty.
func (l *losses) fail(key []byte) {
	if len(key) > 0 && !l.hasFailed(key) {
		kept := l.failed[max(0, len(l.failed)+1-maxFailed):]
		l.failed = append(slices.Clone(kept), crc32.ChecksumIEEE(key))
	}
}

func (l *losses) hasFailed(key []byte) bool {
	return len(l.failed) > 0 && len(key) > 0 && slices.Contains(l.failed, crc32.ChecksumIEEE(key))
}

// clear notes that the source's key has reached the output, which now has any mark that it needs.
func (l *losses) clear(key []byte) {
	if l.hasFailed(key) {
		i := slices.Index(l.failed, crc32.ChecksumIEEE(key))
		l.failed = slices.Concat(l.failed[:i], l.failed[i+1:])
	}
}

// reach is what a view knows about its outputs at this relay.
type reach struct {
	strays   bool             // some source has losses.strays
	markedAt ringbuf.Position // where the list was last seen to have missingBody

	// named and defaults have the topics below the prefix that exist, and do not end with a gap: those of
	// the index at listedAt, changed by all outputs since. They are nil while there is no listing.
	named, defaults map[string]bool
	listedAt        time.Time
}

// list takes a listing of the index, which lacks the outputs that are not committed yet.
func (r *reach) list(topics []string, in *round, now time.Time) {
	r.named, r.defaults, r.listedAt = map[string]bool{}, map[string]bool{}, now
	for _, topic := range topics {
		r.open(topic, in.layout)
	}
	for _, out := range in.batch {
		if out.Entry.Body != nil && out.Key != "" {
			r.open(sse.TopicOfLog(out.Log), in.layout)
		}
	}
}

// forget drops the listing. Call it when it is old, or when an output was not committed.
func (r *reach) forget() { r.named, r.defaults = nil, nil }

// open notes that a topic has an event.
func (r *reach) open(topic string, l layout) {
	switch {
	case r.named == nil:
	case l.isDefaultOutput(topic):
		r.defaults[topic] = true
	default:
		r.named[topic] = true
	}
}

// close notes that a topic has a gap for all keys, or has ended.
func (r *reach) close(topic string) {
	delete(r.named, topic)
	delete(r.defaults, topic)
}

// gapBody has the reason of an origin's gap, which marks the output's values as outdated.
func gapBody(topic string, key *string) []byte {
	return ringbuf.Gap{Topic: topic, Reason: ringbuf.GapOrigin, Key: key}.Body()
}

// partialBody is a gap after which whole keys may be missing. Only a repair clears its mark.
func partialBody(topic string) []byte {
	return ringbuf.Gap{Topic: topic, Reason: ringbuf.GapOrigin, Partial: true}.Body()
}

func (s *step) emitGap(topic string, item uint64, key *string) {
	s.emit(sse.LogName(topic), item, gapBody(topic, key))
	s.noteGap(topic, key)
}

func (s *step) noteGap(topic string, key *string) {
	if s.program != nil {
		s.target(topic).gapped = true
	}
	if key == nil {
		put(&s.round.gapped, topic, true)
		s.round.reach.close(topic)
	}
}

// writeLoss appends a gap for each output that the current input may concern. That is a gap, or an
// event on which the program has failed.
func (s *step) writeLoss(h *ringbuf.Header) *need {
	if s.program != nil {
		if need := s.round.needRings(s.output); need != nil {
			return need
		}
	}
	topics, key := []string{s.output}, h.GapKey
	switch {
	case s.mayName():
		if s.round.reach.named == nil {
			return &need{reach: true}
		}
		key, topics = nil, s.topicsInReach()
	case s.program != nil:
		key = s.keyInReach()
	}
	// A source's repair begins with a gap. In an output with other sources that would undo their repairs,
	// and it adds nothing while the output is marked, unless the source has forgotten keys that it passed on.
	if key == nil && s.precedesReset() && s.log.Ring.LossCause() == ringbuf.LostElsewhere {
		shared := slices.DeleteFunc(slices.Clone(topics), s.writesAlone)
		if need := s.round.needRings(shared...); need != nil {
			return need
		}
		topics = slices.DeleteFunc(topics, func(topic string) bool {
			return !s.writesAlone(topic) && isMarked(s.round.ringOf(topic))
		})
	}
	// Outputs lack the keys that the source has lost unseen. Its own is partial at once, and a check marks others.
	isDamage := h.Reason == ringbuf.GapUnknown
	lacksKeys := h.Partial || isDamage && s.log.Ring.Partial()
	hasOwnOutput := !s.isList() && s.writesAlone(s.output)
	if lacksKeys {
		s.noteUnreadKeys()
	}
	for _, topic := range topics {
		if lacksKeys && hasOwnOutput && topic == s.output {
			s.emit(s.outputLog, 0, partialBody(topic))
			s.noteGap(topic, nil)
		} else {
			s.emitGap(topic, 0, key)
		}
	}
	if h.Op != ringbuf.OpControl {
		s.noteFailure(h)
	}
	if h.Op == ringbuf.OpSet {
		s.losses.fail(h.Key)
	}
	if s.losses.opening == opensWhole {
		s.losses.opening = opensWholeLost
	}
	lostAt := s.current.Commit
	if lostAt.IsZero() { // the gap is the view's own, and the whole log is behind it
		lostAt = s.now
	}
	if s.program != nil {
		s.losses.backlogUntil, s.losses.keyLost = lostAt.Add(backlogTime), s.isList()
	}
	if isDamage || h.Partial {
		s.losses.damaged = true
	}
	s.repair.interrupt()
	s.planConfirmation(h)
	return nil
}

// topicsInReach returns the topics that a loss of the source may concern, sorted.
func (s *step) topicsInReach() []string {
	reach := s.round.reach
	topics := slices.AppendSeq([]string{s.output}, maps.Keys(reach.named))
	if reach.strays {
		topics = slices.AppendSeq(topics, maps.Keys(reach.defaults))
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// keyInReach returns the key of the list that a loss of the source concerns; nil = it concerns all.
func (s *step) keyInReach() *string {
	switch {
	case !s.isKeyedBySource():
		return nil
	case s.valueOf(s.output, s.topic) == nil: // a source that the program keeps out of the list is not named
		return new("")
	}
	return new(s.topic)
}

// isKeyedBySource reports whether each key of the list comes from the source of that name.
func (s *step) isKeyedBySource() bool {
	if s.round.reach.strays {
		return false
	}
	// Sources at other relays may have strayed, and so may those of an earlier program.
	keyed, known := s.round.bySource[s.output]
	if !known {
		keyed = !slices.ContainsFunc(values(s.round.ringOf(s.output)), func(e ringbuf.Event) bool {
			key, _ := ringbuf.KeyOf(e.Body)
			return !s.round.layout.isSourceOf(s.output, string(key))
		})
		put(&s.round.bySource, s.output, keyed)
	}
	return keyed
}

// writesAlone reports whether no other source writes to an output.
func (s *step) writesAlone(topic string) bool {
	if s.mayName() && s.round.reach.strays && s.Match != s.topic {
		return false
	}
	writers := s.round.layout.writersOf(topic)
	return len(writers) == 1 && writers[0].sources == s.topic
}

// precedesReset reports whether the source restates all its values after the current input.
func (s *step) precedesReset() bool {
	if s.current.queued || !ringbuf.IsControl(s.current.Body) {
		return false
	}
	next, _, _ := s.log.Ring.Step(new(ringbuf.CursorAfter(s.current.At.Seq)))
	return ringbuf.IsReset(next.Body)
}

// noteReach is called before an item is appended.
func (s *step) noteReach(e *sse.Event) {
	strays := e.Key != "" && e.Key != s.topic
	if s.mayName() {
		strays = e.Topic != s.output && s.round.layout.isDefaultOutput(e.Topic)
		s.round.reach.open(e.Topic, s.round.layout)
		s.beginInBacklog(e.Topic)
	}
	if strays {
		s.losses.strays, s.round.reach.strays = true, true
	}
}

func (s *step) inBacklog() bool { return s.current.Commit.Before(s.losses.backlogUntil) }

// beginInBacklog appends a gap if the topic begins in the backlog: its first event may be the lost one.
func (s *step) beginInBacklog(topic string) {
	if !s.inBacklog() || s.isRestating() {
		return
	}
	t := s.target(topic)
	if !t.begun && !t.gapped && s.round.ringOf(topic).Head().Seq == 0 {
		s.emitAs(s.publishKey("backlog"), 1, sse.LogName(topic), gapBody(topic, nil))
	}
	t.begun = true
}

// mayHaveMissed reports whether a loss may have had the first patch of a key that an output lacks.
func (s *step) mayHaveMissed(output *ringbuf.Ring, key string) bool {
	if s.isList() && key == s.topic { // the losses of other sources do not matter
		return s.losses.keyLost
	}
	// The view has seen the keys that a source has lost to its own limits, unless it has skipped events.
	source := s.log.Ring
	sourceKey, _ := ringbuf.KeyOf(s.current.Body)
	sawAll := source.LossCause() != ringbuf.LostElsewhere && s.wholeAfter == 0 && !s.losses.damaged
	lacksEvents := len(sourceKey) > 0 && source.Partial() && !sawAll
	lacksFirstValue := s.losses.opening == opensWholeLost || s.losses.hasFailed(sourceKey)
	return lacksEvents || lacksFirstValue || s.inBacklog() || output.Outdated(nil)
}

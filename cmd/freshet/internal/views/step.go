package views

import (
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"freshet/cluster/agree"
	"freshet/cmd/freshet/internal/transform"
	"freshet/origin"
	"freshet/ringbuf"
)

const (
	roundEvents   = 8192        // a round is committed when it has this many
	evictionEvery = time.Second // a gap for evicted events comes at most so often, since the whole state follows
)

// A round has the outputs that are committed together, and what their steps know of other topics.
// Nothing is committed during a round, so those facts hold for all its steps.
type round struct {
	layout layout
	runner *transform.Runner
	reach  *reach // it outlasts the round
	merges *mergeNews
	ruleOf func(topic string) ringbuf.Rule

	// stopping reports whether the view is being stopped, and overdue whether the step has had its share
	// of time. Steps ask between two runs of the program.
	stopping, overdue func() bool

	batch []ringbuf.Submission
	// gapped has the topics for which batch has a gap that concerns all keys. Their rings lack it.
	gapped map[string]bool

	logs     map[string]agree.Inspection     // by topic: those that a step has needed, with all that the view has committed
	merged   map[string]map[string]mergedKey // by topic: those that a review has needed
	listings map[string][]string             // by pattern: the topics that a step has needed
	bySource map[string]bool                 // by list: whether all its keys are names of its sources
	yields   map[writer]*yield               // by view and source: those that an audit has needed
	audited  map[string]bool                 // the outputs that a step has compared with all their sources
	cursors  map[string]*ringbuf.Ring        // by source: the cursor logs that a trial has needed
}

func (r *round) mustYield() bool { return r.stopping() || r.overdue() }

// A need is a fact that the round lacks. The view fetches it, and lets the step advance again.
type need struct {
	rings   []string // topics, for round.logs
	sources string   // a pattern, for round.listings
	reach   bool     // the listing of round.reach
	cursors string   // a source, for round.cursors
}

// needRings returns the need for those of the topics that the round lacks, or nil.
func (r *round) needRings(topics ...string) *need {
	var missing []string
	for _, topic := range topics {
		if r.ringOf(topic) == nil {
			missing = append(missing, topic)
		}
	}
	if missing == nil {
		return nil
	}
	return &need{rings: missing}
}

// ringOf returns the ring of a topic; nil = no step has needed it.
func (r *round) ringOf(topic string) *ringbuf.Ring { return r.logs[topic].Ring }

// mergedKeysOf returns the merged keys of a topic whose ring the round has.
func (r *round) mergedKeysOf(topic string) map[string]mergedKey {
	keys, known := r.merged[topic]
	if !known {
		keys = mergedKeysOf(r.logs[topic])
		put(&r.merged, topic, keys)
	}
	return keys
}

// A step is a reader's part of a round. It appends the outputs that are due to the round's batch.
type step struct {
	*reader
	progress // it hides the reader's, until accept
	round    *round
	now      time.Time
	first    int // of its outputs in round.batch

	// begun says that the step has passed the checks that precede its first input.
	begun bool
	// current is the input that is being written. It stays there while the step waits for a need.
	current current
	// targets has the outputs whose values the step has read or changed, by topic.
	targets map[string]*target
	// yield is the source's, once a step of a repair has needed it.
	yield *yield
	// yielded has the result of yieldedValues, once a confirmation has needed it.
	yielded map[string]map[string][]byte

	// The results, beside the outputs.
	due    time.Time // of the next step; zero = that needs a new event
	erases bool      // the default output is to be erased
	faults []fault
	empty  uint64 // inputs of which the program made no item
}

// current is an input, and what the program has made of it.
type current struct {
	input
	set    bool
	queued bool // it is the first of the queue, not the event at the cursor
	ran    bool // the program has run: items or err is its result
	items  []origin.Output
	err    error

	// tainted says that targets has values of items that were withdrawn, so no other input may follow.
	tainted bool
}

// A fault is something that a step did not pass on.
type fault struct {
	reason string
	err    error
}

// begin starts a step of a reader that is placed.
func (s *step) begin(r *reader, in *round, now time.Time) {
	*s = step{reader: r, progress: r.progress, round: in, now: now, first: len(in.batch), current: current{items: s.current.items}}
	in.reach.strays = in.reach.strays || s.losses.strays
	s.checks.pace(now)
}

// A result is what remains of a step while its outputs are committed.
type result struct {
	next  progress
	due   time.Time
	empty uint64
}

func (s *step) result() result { return result{s.progress, s.due, s.empty} }

// accept makes a step's progress the reader's. Call it when all its outputs are committed.
func (r *reader) accept(of result) {
	if len(r.queue) > 0 && len(of.next.queue) == 0 {
		r.recordedAt = time.Time{} // a successor would pass on the state again
	}
	r.progress = of.next
}

// advance takes the step as far as it can. If it returns a need, call it again once that is met.
func (s *step) advance() *need {
	if !s.begun {
		// An erased source has nothing left to pass on.
		if s.log.Erased {
			s.trial, s.finder, s.queue = nil, nil, nil
			s.cursor, s.losses.unconfirmed = ringbuf.CursorAfter(s.log.Head), false
			if s.ending != erased { // afterwards, the outputs are audited without this source
				s.repair = repair{}
			}
		}
		// A new source may need a trial.
		if s.trial != nil && !s.try() {
			s.due = s.now
			return nil
		}
		if s.trial != nil {
			if need := s.endTrial(); need != nil {
				return need
			}
		}
		// A repair or a check compares the outputs as they are committed, so it takes steps of its own.
		if s.checks.wanted && !s.checks.notBefore.After(s.now) && !s.repair.isDue() {
			s.beginCheck()
		}
		if s.repair.isDue() {
			s.due = s.now
			return s.continueRepair()
		}
		// So does a review.
		if s.isReviewDue(s.now) {
			s.due = s.now
			return s.review()
		}
		// With Every, events wait for the next beat.
		if !s.beginBeat() {
			return nil
		}
		s.begun = true
	}
	// Write the inputs that are due.
	for s.due.IsZero() && (s.current.set || s.next()) {
		written, need := s.write()
		if need != nil {
			return need
		}
		if !written {
			s.halt()
			break
		}
		s.consume()
	}
	// After a harmless gap, values that still hold lose their marks.
	if need := s.confirm(); need != nil {
		return need
	}
	// The end follows all events, and a repair or a confirmation that they have begun.
	awaitsOutputs := s.repair.isDue() || s.losses.unconfirmed
	if s.due.IsZero() && !s.hasInput() && !awaitsOutputs {
		if need := s.writeEnd(); need != nil {
			return need
		}
	}
	if s.repair.isDue() {
		s.due = s.now
	}
	s.arrange()
	return nil
}

func (s *step) hasInput() bool { return len(s.queue) > 0 || s.cursor.Seq() < s.log.Head }

// waits reports whether a time is still to come, and then ends the step until that time.
func (s *step) waits(due time.Time) bool {
	if due.After(s.now) {
		s.due = due
	}
	return !s.due.IsZero()
}

// halt ends the step before its next input, with which the next step continues at once.
func (s *step) halt() {
	s.due, s.midBeat = s.now, true
}

func (s *step) beginBeat() bool {
	if s.Every > 0 && s.hasInput() && !s.midBeat {
		if s.waits(s.lastBeat.Add(s.Every)) {
			return false
		}
		s.lastBeat = s.now
	}
	s.midBeat = false
	return true
}

// next makes the next input the current one, and reports whether one is due.
func (s *step) next() bool {
	c := &s.current
	for s.hasInput() {
		c.queued = len(s.queue) > 0
		if c.queued {
			c.input = s.queue[0]
		} else {
			at := s.cursor
			e, lost, ok := s.log.Ring.Step(&at)
			if lost > 0 && s.skipEvicted(at) {
				continue
			}
			if !ok {
				return false
			}
			if s.awaitsRecord(&e) {
				s.haltForRecord()
				return false
			}
			c.input = s.inputOf(&e, s.Every > 0)
		}
		due := s.dueAfter(c.Commit, s.arrivals.of(c.At.Seq))
		if s.waits(due) {
			return false
		}
		if s.isFull() {
			s.halt()
			s.due = due // for the lag
			return false
		}
		c.set = true
		return true
	}
	return false
}

// isFull reports whether the step must leave further inputs to the next. A beat is conflated as a
// whole, however long it takes.
func (s *step) isFull() bool {
	if s.Every > 0 {
		return s.program != nil && s.round.stopping()
	}
	return len(s.round.batch)-s.first >= roundEvents || s.program != nil && s.round.mustYield()
}

// consume moves past the current input.
func (s *step) consume() {
	c := &s.current
	_, isLate := s.log.Origins[c.At.Seq]
	if _, isMerged := s.log.FirstCommits[c.At.Seq]; isMerged || isLate {
		s.reviews.begin(c.Commit, s.now)
	}
	switch {
	case !c.queued:
		s.cursor = ringbuf.CursorAfter(c.At.Seq)
	case len(s.queue) == 1:
		s.queue = nil
	default:
		s.queue = s.queue[1:]
	}
	c.set, c.ran = false, false
}

var errRetention = errors.New("the source evicted events before the view read them: raise its events, bytes or age")

// skipEvicted moves the cursor to the oldest event, and queues what stands for the evicted ones: a gap
// and the state. It reports false if that has to wait.
func (s *step) skipEvicted(oldest ringbuf.Cursor) bool {
	if s.catchUp() {
		return true
	}
	if s.waits(s.lastEviction.Add(evictionEvery)) {
		return false
	}
	s.report(reasonRetention, errRetention)
	s.queue = append([]input{s.ownGap("gap", oldest)}, s.stateAt(oldest, s.cursor)...)
	if isMarked(s.log.Ring) { // the gap that says so may be among the evicted events
		s.queue = append(s.queue, s.markGap("marked", oldest, s.cursor))
	}
	if !s.log.Ring.Partial() && !s.isList() { // so may a repair
		s.repair.auditAt = s.log.Head
	}
	s.cursor, s.wholeAfter, s.lastEviction = oldest, oldest.Seq(), s.now
	return true
}

// catchUp takes the newest event of each key from the state, if conflation would keep no other of
// the evicted events.
func (s *step) catchUp() bool {
	if s.Every == 0 || s.program != nil {
		return false
	}
	ring, from := s.log.Ring, s.cursor
	events, _, lost := ring.Changes(&from, ringbuf.StateQuery{Since: s.cursor, UpTo: ringbuf.CursorAfter(s.log.Head), Bytes: math.MaxInt})
	oldest := min(ring.Oldest().Seq(), s.log.Head)
	if lost || ring.MissedUnkeyed(s.cursor) || s.hasPatchesBehind(events) {
		return false
	}
	for i := range events {
		if events[i].At.Seq <= oldest {
			s.queue = append(s.queue, s.inputOf(&events[i], true))
		}
	}
	s.cursor = ringbuf.CursorAfter(oldest) // the rest of the log may have events without a key
	s.noteSkip()
	return true
}

// noteSkip is called when conflation leaves out events. A view that is added behind this one reads that in
// the record, so the first time, one is committed together with the step's outputs.
func (s *step) noteSkip() {
	if !s.losses.skipped {
		s.losses.skipped, s.reader.losses.skipped = true, true
		s.recorded, s.recordedAt = milestone{}, time.Time{}
	}
}

func (s *step) report(reason string, err error) { s.faults = append(s.faults, fault{reason, err}) }

// arrange makes the step's outputs for each topic adjacent, and conflates them.
func (s *step) arrange() {
	outputs := s.round.batch[s.first:]
	if s.mayName() {
		slices.SortStableFunc(outputs, func(a, b ringbuf.Submission) int { return strings.Compare(a.Log, b.Log) })
	}
	if s.Every > 0 && len(outputs) > 1 {
		s.conflate()
	}
}

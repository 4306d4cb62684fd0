package views

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"freshet/cluster"
	"freshet/cluster/agree"
	"freshet/cmd/freshet/internal/transform"
	"freshet/ringbuf"
)

const (
	stepTime    = 50 * time.Millisecond // after so long, a program's source makes way for the others
	retryAfter  = time.Second           // at most
	stopTimeout = 2 * time.Second
)

// A view is one configured view at this relay. It does the I/O for the readers of its sources.
type view struct {
	// Static once it runs.
	*rules
	all    *Views
	wakeup chan struct{} // capacity 1

	// Owned by run.
	runner    transform.Runner
	round     round
	turns     []turn // of the round
	step      step
	stepEnds  time.Time
	reach     reach
	holds     []*cluster.Hold // of round.logs
	committed lastCommits
	warned    time.Time

	// Guarded by mu.
	mu      sync.Mutex
	sources map[string]*source // by log: those that this relay owns
	ready   []*source
	counts  Census

	watchesLag   bool // checkLag will be called
	watchesStale bool // checkStale will be called
}

// A turn is a source's part of a round.
type turn struct {
	*source
	result
	first, end int   // of its outputs in round.batch
	records    bool  // the record from before the step follows them
	err        error // why the step does not count
}

var errOpening = errors.New("a log is not complete at this relay yet")

// run commits rounds until stop ends, which ctx implies. Then it records all cursors, for the view that
// replaces it. It stops within one run of the program.
func (v *view) run(ctx, stop context.Context) {
	stopping := func() bool { return stop.Err() != nil }
	overdue := func() bool { return time.Now().After(v.stepEnds) }
	ruleFor := func(topic string) ringbuf.Rule { return ruleOf(v.all.Set, topic) }
	for !stopping() {
		select {
		case <-v.wakeup:
			v.round = round{
				layout: v.all.current.Load().layout, runner: &v.runner, reach: &v.reach,
				merges: v.all.merges, ruleOf: ruleFor,
				stopping: stopping, overdue: overdue, batch: v.round.batch,
			}
			v.playRound(ctx, stop)
		case <-stop.Done():
		}
	}
	v.close(ctx)
}

// playRound takes a step for each ready source, and commits their outputs together.
func (v *view) playRound(ctx, stop context.Context) {
	in, began := &v.round, time.Now()
	if began.Sub(v.reach.listedAt) > listingAge {
		v.reach.forget()
	}
	// Collect outputs, until there are enough or a slow program has kept the first ones waiting.
	for now := began; len(in.batch) < roundEvents && now.Sub(began) < stepTime && !in.stopping(); now = time.Now() {
		s, was := v.dequeue()
		if s == nil {
			break
		}
		if was.dropped {
			v.handOver(s, now)
			continue
		}
		s.inRound = true
		v.turns = append(v.turns, v.takeTurn(stop, s, was, now))
	}
	// Commit them. A step counts only if all its outputs are.
	v.noteStaleSources()
	v.all.node.CommitBatch(ctx, in.batch)
	v.noteStaleSources() // a commit waits through the beginning of a partition
	now := time.Now()
	for i := range v.turns {
		v.settle(stop, &v.turns[i], now)
	}
	// Let go of all that the round has used.
	for _, h := range v.holds {
		h.Release()
	}
	v.holds, v.turns, v.step = nil, emptied(v.turns), step{}
	v.round = round{batch: emptied(in.batch)}
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.ready) > 0 {
		signal(v.wakeup)
	}
}

// handOver releases a source that another relay has taken. This relay's last outputs may arrive after the
// successor's first. They are dropped as repeats, unless conflation has skipped their series (step.seriesOf),
// so a conflating view asks for a review.
func (v *view) handOver(s *source, now time.Time) {
	if v.Every > 0 && v.program == nil && now.Sub(s.wroteAt) < mergeMemory {
		v.all.merges.announce(s.output)
	}
	s.release()
}

// emptied returns a list for reuse, unless it has grown too large to keep.
func emptied[T any](list []T) []T {
	if cap(list) > 4*roundEvents {
		return nil
	}
	clear(list)
	return list[:0]
}

// takeTurn appends a source's outputs to the batch, and its record if that is due.
func (v *view) takeTurn(ctx context.Context, s *source, was schedule, now time.Time) turn {
	in, r := &v.round, &s.reader
	t := turn{source: s, first: len(in.batch)}
	r.grow(was.announced)
	ring := r.log.Ring
	if was.changed || !r.placed {
		t.err = v.inspect(ctx, s)
	}
	if r.log.Ring != ring { // they may be those of the former log
		was.arrived = nil
	}
	if was.inDoubt {
		r.reviews.begin(now, now)
	}
	if r.isReviewDue(now) && !v.hasOutput(ctx, s) {
		r.reviews.postpone(r.reviewDue(), now)
	}
	if t.err == nil && r.placed {
		r.noteArrivals(was.arrived, time.Now())
		t.result, t.err = v.takeStep(ctx, s, now)
	}
	if t.err != nil {
		in.batch = in.batch[:t.first]
		if t.err != errOpening {
			v.reach.forget()
		}
	}
	t.end = len(in.batch)
	if due := r.recordDue(now); !due.IsZero() && !due.After(now) {
		t.records, r.recordedAt = true, now
		in.batch = append(in.batch, s.record())
	}
	return t
}

// hasOutput reports whether this relay has a source's default output.
func (v *view) hasOutput(ctx context.Context, s *source) bool {
	log, err := v.all.node.Inspect(ctx, s.reader.outputLog)
	return err == nil && log.Ring != nil
}

// inspect tells a reader what has happened to its log, and gives it a place if it needs one.
func (v *view) inspect(ctx context.Context, s *source) error {
	node := v.all.node
	log, err := node.Inspect(ctx, s.log)
	if err != nil || log.Ring == nil {
		return cmp.Or(err, errOpening)
	}
	s.reader.observe(log)
	s.line.timeout = ruleOf(v.all.Set, s.topic).EventTimeout
	s.line.inherited = v.all.board.silentSince(s.topic)
	if !s.reader.needsPlace() {
		return nil
	}
	if s.cursors == nil {
		s.cursors = node.Hold(agree.CursorLog + s.log)
	}
	cursors, err := node.Inspect(ctx, agree.CursorLog+s.log)
	if err != nil || cursors.Ring == nil {
		return cmp.Or(err, errOpening)
	}
	newest, _ := cursors.Ring.Newest(v.name)
	s.reader.place(newest.Body, v.round.layout)
	return nil
}

// takeStep advances a step to its end, and fetches what it needs on the way.
func (v *view) takeStep(ctx context.Context, s *source, now time.Time) (result, error) {
	if s.invalid != nil {
		return result{}, s.invalid
	}
	st := &v.step
	st.begin(&s.reader, &v.round, now)
	v.stepEnds = now.Add(stepTime)
	for need := st.advance(); need != nil; need = st.advance() {
		if err := v.fetch(ctx, need); err != nil {
			return result{}, err
		}
	}
	for _, f := range st.faults {
		v.count(s, f.reason, f.err)
	}
	if st.erases {
		return st.result(), v.all.node.Erase(ctx, s.reader.outputLog)
	}
	return st.result(), nil
}

// settle accepts a step if all its outputs are committed, and schedules the next. Otherwise the step is
// repeated, and the outputs' owners drop what they have.
func (v *view) settle(ctx context.Context, t *turn, now time.Time) {
	s, r := t.source, &t.reader
	s.inRound = false
	fresh := v.checkOutputs(t, now)
	if t.end > t.first {
		s.wroteAt = now
	}
	if t.records && v.round.batch[t.end].Err == nil {
		r.recorded = r.milestone()
	}
	switch {
	case t.err == nil && r.placed:
		r.accept(t.result)
		s.waiting = v.holdIf(v.Delay > 0 && !t.result.due.IsZero(), s.waiting, s.log)
		s.reviewed = v.holdIf(r.reviews.areDue(), s.reviewed, r.outputLog)
	case t.err != nil && t.err != errOpening && ctx.Err() == nil:
		v.count(s, reasonCommit, t.err)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.counts.Events += fresh
	s.isBlank = t.err == errOpening && max(r.log.Head, s.announced) == 0
	if t.err != nil {
		v.retry(s)
	} else {
		v.counts.Empty += t.empty
		upkeepDue := earlier(r.recordDue(now), r.checks.due(now))
		upkeepDue = earlier(upkeepDue, r.reviewDue())
		upkeepDue = earlier(upkeepDue, r.confirmationDue(r, now))
		activityDue := v.passActivity(s, now)
		v.reschedule(s, t.result.due, earlier(upkeepDue, activityDue))
	}
}

// checkOutputs notes the outcomes of a turn's outputs, and returns how many events are new.
func (v *view) checkOutputs(t *turn, now time.Time) (fresh uint64) {
	for i := t.first; i < t.end; i++ {
		switch out := &v.round.batch[i]; {
		case out.Err == nil:
			if out.Fresh && out.Entry.Body != nil {
				fresh++
			}
			if !v.copies() || t.next.repair.isDue() || t.next.reviews.areDue() { // a later step reads the output
				v.committed.note(out.Log, out.ID, now)
			}
		case statusOf(out.Err) == http.StatusConflict: // a repeat with other bytes, as of a patch
		case statusOf(out.Err) == http.StatusGone:
			if !ringbuf.IsControl(out.Entry.Body) {
				v.count(t.source, reasonEnded, out.Err)
			}
		default:
			t.err = out.Err
			v.reach.forget()
		}
	}
	return fresh
}

// holdIf returns a hold on a log if one is needed, and otherwise ends the former. Both can be nil.
func (v *view) holdIf(needed bool, former *cluster.Hold, log string) *cluster.Hold {
	switch {
	case !needed:
		former.Release()
		return nil
	case former == nil:
		return v.all.node.Hold(log)
	}
	return former
}

// close records the cursors of all sources, and drops them.
func (v *view) close(ctx context.Context) {
	v.mu.Lock()
	sources, ready := v.sources, v.ready
	v.sources, v.ready = map[string]*source{}, nil
	for _, s := range sources {
		v.drop(s)
	}
	v.mu.Unlock()
	var records []ringbuf.Submission
	for _, s := range sources {
		if s.reader.isUnrecorded() {
			records = append(records, s.record())
		}
	}
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	v.all.node.CommitBatch(ctx, records)
	for _, s := range sources {
		s.release()
	}
	for _, s := range ready { // some are dropped, and no longer among the sources
		s.release()
	}
}

func (s *source) record() ringbuf.Submission {
	return ringbuf.Submission{Log: agree.CursorLog + s.log, Entry: ringbuf.Entry{Body: s.reader.record()}}
}

func statusOf(err error) int {
	if refusal, ok := errors.AsType[*cluster.Refusal](err); ok {
		return refusal.Status
	}
	return 0
}

package views

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"freshet/cluster"
	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/transform"
	"freshet/origin"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

const (
	roundEvents = 8192        // a round is committed when it has this many
	retryAfter  = time.Second // at most
	stopTimeout = 2 * time.Second
)

// A view is one configured view at this relay.
type view struct {
	// Static once it runs.
	config.View
	all    *Views
	name   string
	merges bool          // its program may output patches
	began  time.Time     // of earlier events, a source without a cursor passes on only the state
	wakeup chan struct{} // capacity 1

	// Owned by run.
	runner transform.Runner
	items  []origin.Output
	batch  []ringbuf.Submission
	warned time.Time

	keyPerSource bool // it is a list whose keys are the sources' names, so a gap concerns one key

	// Guarded by mu.
	mu      sync.Mutex
	sources map[string]*source // by log: those that this relay owns
	ready   []*source
	counts  Census
}

// A schedule says when a source needs its view's goroutine. It is guarded by view.mu.
type schedule struct {
	announced uint64    // the newest event that the cluster has reported
	changed   bool      // the log must be inspected again
	dropped   bool      // this relay no longer owns it
	queued    bool      // it is in view.ready
	asleep    bool      // it waits for its timer, and new events change nothing
	due       time.Time // of the oldest output that is not committed; zero = there is none
	timer     *time.Timer
	wakeAt    time.Time // when the timer fires; zero = it does not run
}

// own adds or drops a source.
func (v *view) own(log string, owner bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	switch s := v.sources[log]; {
	case owner && s == nil:
		s = &source{view: v, log: log, topic: sse.TopicOfLog(log), schedule: schedule{changed: true}}
		s.output = cmp.Or(v.Topic, v.Prefix+s.topic)
		s.outputLog = sse.LogName(s.output)
		_, s.invalid = sse.ParsePublishedTopic(s.output)
		v.sources[log] = s
		v.enqueue(s)
	case !owner && s != nil:
		delete(v.sources, log)
		s.dropped = true
		v.enqueue(s)
	}
}

func (v *view) notify(log string, head uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if s := v.sources[log]; s != nil {
		if s.announced, s.changed = head, s.changed || head == 0; s.changed || !s.asleep {
			v.enqueue(s)
		}
	}
}

// enqueue makes a source part of the next round. The caller holds mu.
func (v *view) enqueue(s *source) {
	if s.due.IsZero() {
		s.due = time.Now()
	}
	if !s.queued {
		if s.queued, v.ready = true, append(v.ready, s); len(v.ready) == 1 {
			signal(v.wakeup)
		}
	}
}

// run commits rounds until stop is closed. Then it records all cursors, for the view that replaces it.
func (v *view) run(ctx context.Context, stop <-chan struct{}) {
	for {
		select {
		case <-v.wakeup:
			v.round(ctx)
		case <-stop:
			v.mu.Lock()
			sources, ready := v.sources, v.ready
			v.sources = map[string]*source{}
			v.mu.Unlock()
			v.batch = v.batch[:0]
			for _, s := range sources {
				if ready = append(ready, s); s.isUnrecorded() {
					v.batch = append(v.batch, s.record())
				}
			}
			ctx, cancel := context.WithTimeout(ctx, stopTimeout)
			defer cancel()
			v.all.node.CommitBatch(ctx, v.batch)
			for _, s := range ready {
				s.release()
			}
			return
		}
	}
}

// round takes a step for each ready source, and commits their outputs together.
func (v *view) round(ctx context.Context) {
	var sources []*source
	for len(v.batch) < roundEvents {
		v.mu.Lock()
		if len(v.ready) == 0 || len(sources) > 0 && v.ready[0].inRound {
			v.mu.Unlock()
			break
		}
		s := v.ready[0]
		v.ready[0], v.ready = nil, v.ready[1:]
		was := s.schedule
		s.queued, s.asleep, s.changed = false, false, false
		v.mu.Unlock()
		if was.dropped {
			s.release()
			continue
		}
		s.begin(ctx, was)
		s.inRound, sources = true, append(sources, s)
	}
	v.all.node.CommitBatch(ctx, v.batch)
	for _, s := range sources {
		s.inRound = false
		v.settle(ctx, s)
	}
	clear(v.batch)
	if v.batch = v.batch[:0]; cap(v.batch) > 4*roundEvents {
		v.batch = nil
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.ready) > 0 {
		signal(v.wakeup)
	}
}

// settle makes a step count if all its outputs are committed, and schedules the next. Otherwise
// the step is repeated, and the outputs' owners drop what they have.
func (v *view) settle(ctx context.Context, s *source) {
	st, fresh := &s.step, uint64(0)
	for i := range v.batch[st.first:st.end] {
		switch out := &v.batch[st.first+i]; {
		case statusOf(out.Err) == http.StatusConflict: // a repeat with other bytes, as of a patch
		case statusOf(out.Err) == http.StatusGone:
			s.count(reasonEnded, out.Err)
		case out.Err != nil:
			st.err = out.Err
		case out.Fresh && out.Entry.Body != nil:
			fresh++
			fallthrough
		default:
			if _, read := s.pinned[out.Log]; read && out.ID != "" {
				s.pinned[out.Log] = out.ID
			}
		}
	}
	if st.records && v.batch[st.end].Err == nil {
		s.recorded = s.cursor.Seq() + 1
	}
	if st.err == nil {
		s.progress = st.progress
	} else if st.err != errOpening && ctx.Err() == nil {
		s.count(reasonCommit, st.err)
	}
	if v.Delay > 0 { // or an ended topic could be forgotten before its events are due
		s.keep(s.log, st.err != nil || !st.due.IsZero())
	}
	wake, failed := st.due, st.err != nil
	if at := s.recordAt(); s.isUnrecorded() && (wake.IsZero() || at.Before(wake)) {
		wake = at
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.counts.Events += fresh
	if failed {
		wake, s.changed = time.Now().Add(min(retryAfter, time.Since(s.due).Abs()+time.Millisecond)), true
	} else if s.due = st.due; s.queued && s.due.IsZero() {
		s.due = time.Now()
	}
	s.asleep, s.step = !st.due.IsZero(), step{}
	switch {
	case wake.IsZero() || wake.Equal(s.wakeAt):
	case s.timer == nil:
		s.timer = time.AfterFunc(time.Until(wake), func() {
			v.mu.Lock()
			defer v.mu.Unlock()
			s.wakeAt = time.Time{}
			v.enqueue(s)
		})
		s.wakeAt = wake
	default:
		s.timer.Reset(time.Until(wake))
		s.wakeAt = wake
	}
}

func statusOf(err error) int {
	if refusal, ok := errors.AsType[*cluster.Refusal](err); ok {
		return refusal.Status
	}
	return 0
}

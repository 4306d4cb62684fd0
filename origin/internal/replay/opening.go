// Package replay decides when the events that a connection begins with are over.
package replay

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// A stream does not say where its replay ends. It counts as over when the stream has been quiet for Quiet, or
// has been read for replayLimit. In the middle of a message more is on its way, so only replayMessageLimit applies.
const (
	Quiet              = 30 * time.Millisecond
	replayLimit        = 250 * time.Millisecond
	replayMessageLimit = 2 * time.Second
)

// A replayStage says how far a connection has got with its first messages.
type replayStage int

const (
	replayIdle      replayStage = iota // all that has come is committed
	replayInMessage                    // the same, except for the start of another message
	replayCommitting
	replayComplete    // the connection has ended
	replayInterrupted // it has ended, and more may have been on its way
)

// An Opening reports that a connection has opened, once what it begins with is committed. Until then, subscribers
// would take an empty or old state for the current one. It never reports during a commit, however long that takes.
// It may be nil, and then does nothing.
type Opening struct {
	// Static after construction.
	report func()        // reports once, and returns only when that is done
	limit  time.Duration // 0 = the first response is all

	isReported atomic.Bool // report has returned, so later reads have nothing to note

	// Guarded by mu.
	mu    sync.Mutex
	began time.Time   // zero = Begin was not called
	timer *time.Timer // calls report; nil = it does not run
	stage replayStage
	isDue bool // report has been called, or is about to be
}

// NewOpening returns an Opening that reports by calling opened.
func NewOpening(opened func(), isPoll bool) *Opening {
	o := &Opening{limit: replayLimit}
	if isPoll {
		o.limit = 0
	}
	o.report = sync.OnceFunc(func() {
		opened()
		o.isReported.Store(true)
	})
	return o
}

// Begin starts the time for the replay. Any goroutine may call it.
func (o *Opening) Begin() { o.update(func() { o.began = time.Now() }) }

// NoteReceived is called when messages have come.
func (o *Opening) NoteReceived() { o.update(func() { o.stage = replayCommitting }) }

// Includes reports whether a message that has arrived at a time is part of the replay.
func (o *Opening) Includes(arrived time.Time) bool {
	if o == nil || o.isReported.Load() {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return arrived.Before(o.began.Add(o.limit))
}

// NoteCommitted is called when the complete messages of the replay so far are committed.
func (o *Opening) NoteCommitted(isInMessage bool) {
	o.update(func() {
		o.stage = replayIdle
		if isInMessage {
			o.stage = replayInMessage
		}
	})
}

// Finish is called when the connection has ended. If that has interrupted the replay, the next connection
// reports instead. wasAskedFor says that a message has ended it, and isRetry that an earlier one was interrupted.
func (o *Opening) Finish(why error, wasAskedFor, isRetry bool) (isInterrupted bool) {
	o.update(func() {
		if o.isDue || o.stage.isCompletedBy(why, wasAskedFor, isRetry) {
			o.stage = replayComplete
		} else {
			o.stage, isInterrupted = replayInterrupted, true
		}
	})
	return isInterrupted
}

// isCompletedBy reports whether a connection that ends at this stage had no more to deliver.
func (s replayStage) isCompletedBy(end error, wasAskedFor, isRetry bool) bool {
	switch s {
	case replayInMessage: // some origins never end their last line
		return isRetry && errors.Is(end, io.EOF)
	case replayCommitting:
		return wasAskedFor
	default: // some origins always close with a reset
		return isRetry || wasAskedFor || errors.Is(end, io.EOF)
	}
}

// update makes a change, and then reports, or sets the timer.
func (o *Opening) update(change func()) {
	if o == nil || o.isReported.Load() {
		return
	}
	o.mu.Lock()
	if o.timer != nil && !o.timer.Stop() {
		o.isDue = true
	}
	o.timer = nil
	change()
	wait, mayReport := o.timeLeft()
	if mayReport && wait > 0 {
		o.timer = time.AfterFunc(wait, o.report)
	} else if mayReport {
		o.isDue = true
	}
	o.mu.Unlock()
	if mayReport && wait <= 0 {
		o.report()
	}
}

// timeLeft returns when to report if nothing more happens. The caller holds mu.
func (o *Opening) timeLeft() (wait time.Duration, mayReport bool) {
	if o.began.IsZero() {
		return 0, false
	}
	switch o.stage {
	case replayIdle:
		return min(Quiet, o.limit-time.Since(o.began)), true
	case replayInMessage:
		return replayMessageLimit - time.Since(o.began), true
	case replayComplete:
		return 0, true
	default:
		return 0, false
	}
}

package origin

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// A stream does not say where its replay ends. It counts as over when the stream has been quiet for replayQuiet, or
// has been read for replayLimit. In the middle of a message more is on its way, so only replayMessageLimit applies.
const (
	replayQuiet        = 30 * time.Millisecond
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

// An opener is the callback for a pull's connections, and says when to call it.
type opener struct {
	opened       func() // is called for each connection; nil = nobody waits for the first
	awaitsReplay bool   // see FollowFrom

	everOpen    bool
	wasCutShort bool // an opening has ended as replayInterrupted
}

// An opening reports that a connection has opened, once what it begins with is committed. Until then, subscribers
// would take an empty or old state for the current one. It never reports during a commit, however long that takes.
// It may be nil, and then does nothing.
type opening struct {
	// Static after construction.
	report func()        // reports once, and returns only when that is done
	limit  time.Duration // 0 = the first response is all

	isReported atomic.Bool // report has returned, so later reads have nothing to note

	// Guarded by mu.
	mu    sync.Mutex
	began time.Time   // zero = begin was not called
	timer *time.Timer // calls report; nil = it does not run
	stage replayStage
	isDue bool // report has been called, or is about to be
}

// newOpening returns the opening of a connection, or nil if nobody waits for its replay. whenUp is for the pull's health.
func (p *pull) newOpening(resumed bool) (o *opening, whenUp func()) {
	if p.opener.opened == nil {
		return nil, nil
	}
	isPoll := p.source.can.Poll > 0
	if p.opener.awaitsReplay {
		o = &opening{limit: replayLimit}
		if isPoll {
			o.limit = 0
		}
		o.report = sync.OnceFunc(func() {
			p.opener.opened()
			o.isReported.Store(true)
		})
	}
	begin := func() {
		p.source.template.hit(p.scope.topic, time.Now())
		if p.opener.awaitsReplay {
			o.begin()
		} else {
			p.opener.opened()
		}
	}
	owesState := isPoll || p.source.Snapshot != "" && !resumed
	if owesState || p.conn.reader.isWaiting {
		return o, begin
	}
	begin()
	return o, nil
}

// begin starts the time for the replay. Any goroutine may call it.
func (o *opening) begin() { o.update(func() { o.began = time.Now() }) }

// noteReceived is called when messages have come.
func (o *opening) noteReceived() { o.update(func() { o.stage = replayCommitting }) }

// includes reports whether a message that has arrived at a time is part of the replay.
func (o *opening) includes(arrived time.Time) bool {
	if o == nil || o.isReported.Load() {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return arrived.Before(o.began.Add(o.limit))
}

// noteCommitted is called when the complete messages of the replay so far are committed.
func (o *opening) noteCommitted(isInMessage bool) {
	o.update(func() {
		o.stage = replayIdle
		if isInMessage {
			o.stage = replayInMessage
		}
	})
}

// finish is called when the connection has ended. If that has interrupted the replay, the next connection
// reports instead. isRetry says that an earlier one was interrupted.
func (o *opening) finish(why error, isRetry bool) (isInterrupted bool) {
	o.update(func() {
		if o.isDue || o.stage.isCompletedBy(why, isRetry) {
			o.stage = replayComplete
		} else {
			o.stage, isInterrupted = replayInterrupted, true
		}
	})
	return isInterrupted
}

// isCompletedBy reports whether a connection that ends at this stage had no more to deliver.
func (s replayStage) isCompletedBy(end error, isRetry bool) bool {
	wasAskedFor := errors.Is(end, errEnded) || errors.Is(end, errTopicEnded) || errors.Is(end, errReconnect)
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
func (o *opening) update(change func()) {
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
func (o *opening) timeLeft() (wait time.Duration, mayReport bool) {
	if o.began.IsZero() {
		return 0, false
	}
	switch o.stage {
	case replayIdle:
		return min(replayQuiet, o.limit-time.Since(o.began)), true
	case replayInMessage:
		return replayMessageLimit - time.Since(o.began), true
	case replayComplete:
		return 0, true
	default:
		return 0, false
	}
}

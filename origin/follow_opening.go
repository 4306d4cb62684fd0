package origin

import (
	"sync"
	"sync/atomic"
	"time"
)

// A stream does not say where its replay ends. It counts as over when the stream has been quiet for replayQuiet, or
// has been read for replayLimit.
const (
	replayQuiet = 30 * time.Millisecond
	replayLimit = 250 * time.Millisecond
)

// An opener is the callback for a pull's connections, and says when to call it.
type opener struct {
	opened       func() // is called for each connection; nil = nobody waits for the first
	awaitsReplay bool   // see FollowFrom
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
	mu     sync.Mutex
	until  time.Time   // zero = begin was not called
	timer  *time.Timer // calls report; nil = it does not run
	isBusy bool        // messages are being committed
	isOver bool        // finish was called
}

// newOpening returns the opening of a connection, or nil if nobody waits for its replay. whenUp is for the pull's health.
func (p *pull) newOpening(resumed bool) (o *opening, whenUp func()) {
	if p.opened == nil {
		return nil, nil
	}
	isPoll := p.source.can.Poll > 0
	if p.awaitsReplay {
		o = &opening{limit: replayLimit}
		if isPoll {
			o.limit = 0
		}
		o.report = sync.OnceFunc(func() {
			p.opened()
			o.isReported.Store(true)
		})
	}
	begin := func() {
		p.source.demand.hit(p.topic, time.Now())
		if p.awaitsReplay {
			o.begin()
		} else {
			p.opened()
		}
	}
	owesState := isPoll || p.source.Snapshot != "" && !resumed
	if owesState || p.reader.isWaiting() {
		return o, begin
	}
	begin()
	return o, nil
}

// begin starts the time for the replay. Any goroutine may call it.
func (o *opening) begin() {
	o.update(func() { o.until = time.Now().Add(o.limit) })
}

// noteReceived is called when messages have come.
func (o *opening) noteReceived() { o.update(func() { o.isBusy = true }) }

// noteCommitted is called when all messages so far are committed.
func (o *opening) noteCommitted() { o.update(func() { o.isBusy = false }) }

// finish is called when the connection has ended.
func (o *opening) finish() { o.update(func() { o.isBusy, o.isOver = false, true }) }

// update makes a change, and then reports, or sets the timer.
func (o *opening) update(change func()) {
	if o == nil || o.isReported.Load() {
		return
	}
	o.mu.Lock()
	change()
	if o.timer != nil {
		o.timer.Stop()
		o.timer = nil
	}
	isDue := false
	if !o.until.IsZero() && !o.isBusy {
		left := time.Until(o.until)
		isDue = o.isOver || left <= 0
		if !isDue {
			o.timer = time.AfterFunc(min(replayQuiet, left), o.report)
		}
	}
	o.mu.Unlock()
	if isDue {
		o.report()
	}
}

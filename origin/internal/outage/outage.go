// Package outage tells the default logger when a publisher's events do not get through, and when they do
// again. It runs timers only while events wait. The publishers for Node and Python follow the same rules.
package outage

import (
	"log/slog"
	"sync"
	"time"
)

const (
	warnAfter = 12 * time.Second // leaves time to fail over after an attempt's default timeout
	warnEvery = time.Minute
	logWait   = time.Second
)

// Report calls a function of slog, such as slog.Warn, and waits for logWait at most. A program may publish its
// own log, whose handler then waits for the very goroutine that reports.
func Report(write func(message string, args ...any), message string, args ...any) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		write(message, args...)
	}()
	select {
	case <-done:
	case <-time.After(logWait):
	}
}

// A Log is shared by all waits of one publisher. The zero value works.
type Log struct {
	mu       sync.Mutex
	warnedAt time.Time // zero = no warning since the last recovery
	overdue  int       // the waits that have lasted warnAfter, and have not ended
}

// A Wait is the time until some events are committed or given up.
type Wait struct {
	// static after Begin
	log   *Log
	began time.Time
	cause func() string
	timer *time.Timer

	// guarded by log.mu
	isOverdue, hasEnded bool
}

// Begin starts a wait, which the caller must End. Another goroutine calls cause for each warning.
func (l *Log) Begin(cause func() string) *Wait {
	w := &Wait{log: l, began: time.Now(), cause: cause}
	isSet := make(chan struct{})
	w.timer = time.AfterFunc(warnAfter, func() {
		<-isSet
		if w.claimWarning() {
			slog.Warn("freshet: events are not getting through", "for", time.Since(w.began).Round(time.Second), "cause", w.cause())
		}
	})
	close(isSet)
	return w
}

// claimWarning reports whether a warning is due, and sets the timer for the next.
func (w *Wait) claimWarning() bool {
	l := w.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if w.hasEnded {
		return false
	}
	if !w.isOverdue {
		w.isOverdue = true
		l.overdue++
	}
	isDue := time.Since(l.warnedAt) >= warnEvery
	if isDue {
		l.warnedAt = time.Now()
	}
	w.timer.Reset(warnEvery - time.Since(l.warnedAt))
	return isDue
}

// End ends the wait, which may be nil. A commit ends the outage, unless other events are still overdue.
func (w *Wait) End(isCommitted bool) {
	if w == nil {
		return
	}
	l := w.log
	l.mu.Lock()
	w.timer.Stop()
	w.hasEnded = true
	if w.isOverdue {
		l.overdue--
	}
	hasRecovered := isCommitted && l.overdue == 0 && !l.warnedAt.IsZero()
	if hasRecovered {
		l.warnedAt = time.Time{}
	}
	l.mu.Unlock()
	if hasRecovered {
		Report(slog.Info, "freshet: events are getting through again")
	}
}

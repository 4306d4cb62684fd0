package queue

import "time"

const (
	// LateAfter is the lag beyond which a Queue is late. It stays so until the lag is under CurrentBelow.
	LateAfter    = 5 * time.Second
	CurrentBelow = time.Second

	// reviewInterval is how often a Queue that is late, or about to be, looks at its lag.
	reviewInterval = 100 * time.Millisecond
	// A timer that is overdue by pauseGrace shows that the process was paused. It then gets as long to commit
	// its items, or to learn that another relay has taken over.
	pauseGrace = time.Second
)

type lateness struct {
	isLate bool
	timer  *time.Timer
	due    time.Time // of timer; zero = it does not run
}

func (l *lateness) stop() {
	l.isLate, l.due = false, time.Time{}
	if l.timer != nil {
		l.timer.Stop()
	}
}

// A moment is a time, with the sum of the excused time before it.
type moment struct {
	at      time.Time
	excused time.Duration
}

// excuses sums up the time that does not make a Queue late.
type excuses struct {
	sum   time.Duration
	since time.Time // of the current one; zero = there is none
}

func (e *excuses) moment(now time.Time) moment {
	if e.since.IsZero() {
		return moment{now, e.sum}
	}
	return moment{now, e.sum + now.Sub(e.since)}
}

// Excuse runs wait. Its time counts towards Lag, but does not make the Queue late.
func (q *Queue[T]) Excuse(wait func()) {
	q.mu.Lock()
	q.excuses.since = time.Now()
	q.mu.Unlock()
	wait()
	q.mu.Lock()
	q.excuses = excuses{sum: q.excuses.moment(time.Now()).excused}
	q.mu.Unlock()
}

// Lag returns how long the oldest item has waited that is not done, here or at the origin. Any goroutine may call it.
func (q *Queue[T]) Lag() time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	lag, _ := q.lag(time.Now())
	return lag
}

// lag returns the result of Lag, and how much of it is excused. The caller holds mu.
func (q *Queue[T]) lag(now time.Time) (lag, excused time.Duration) {
	q.backlog.review(now, q.bytes)
	oldest := q.backlog.since
	if len(q.items) > 0 {
		oldest = q.items[0].since
	}
	if oldest.at.IsZero() {
		return 0, 0
	}
	return now.Sub(oldest.at), q.excuses.moment(now).excused - oldest.excused
}

// watchLateness is called for each item. The timer is not moved while it runs, which saves a reset for
// each. The caller holds mu.
func (q *Queue[T]) watchLateness(now time.Time) {
	if q.lateness.due.IsZero() {
		q.reviewIn(now, LateAfter)
	}
}

// reviewIn sets the timer. The caller holds mu.
func (q *Queue[T]) reviewIn(now time.Time, wait time.Duration) {
	l := &q.lateness
	l.due = now.Add(wait)
	if l.timer == nil {
		l.timer = time.AfterFunc(wait, q.review)
	} else {
		l.timer.Reset(wait)
	}
}

func (q *Queue[T]) review() {
	q.mu.Lock()
	defer q.mu.Unlock()
	l, now := &q.lateness, time.Now()
	switch {
	case l.due.IsZero(): // it is closed
		return
	case now.Sub(l.due) > pauseGrace:
		q.reviewIn(now, pauseGrace)
		return
	}
	lag := q.judgeLateness(now)
	switch {
	case l.isLate:
		q.reviewIn(now, reviewInterval)
	case len(q.items) > 0 || !q.backlog.since.at.IsZero():
		q.reviewIn(now, max(LateAfter-lag, reviewInterval))
	default:
		l.due, q.items = time.Time{}, nil // an idle connection keeps no memory
	}
}

// judgeLateness reports a change, and returns the lag that is not excused. The caller holds mu.
func (q *Queue[T]) judgeLateness(now time.Time) time.Duration {
	lag, excused := q.lag(now)
	isLate := lag-excused > LateAfter
	if q.lateness.isLate {
		isLate = lag >= CurrentBelow
	}
	if isLate != q.lateness.isLate {
		q.lateness.isLate = isLate
		q.onLate(isLate)
	}
	return lag - excused
}

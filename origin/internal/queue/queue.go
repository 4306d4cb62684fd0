// Package queue holds what a feed has read from a connection until it is committed, and knows how late
// that is.
//
//	connection --Put, AwaitRoom--> [ taken | waiting ] --Wait, Take, Done--> commit
//
// One goroutine puts and one takes; they may be the same. A Queue owns one timer, which runs only while
// it has items, and for LateAfter after the last.
//
// An item counts towards the bound and the lag until Done. While the bound stops the reading, the origin
// holds items whose age is unknown. They count as having arrived when the reading first stopped; see backlog.
package queue

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// Bounds of what waits. One more item is always taken from each connection.
const (
	SharedBytes = 32 << 20        // for all queues of a Budget
	MaxBytes    = SharedBytes / 2 // for one
	ownBytes    = 16 << 10        // for each, whatever the others hold
)

// A Budget bounds several queues together. Each may hold as much as is still free, so one that is stuck
// leaves room for the others. The zero value is ready.
type Budget struct{ held atomic.Int64 }

// A Queue belongs to one connection. Make one with New.
type Queue[T any] struct {
	// Static after construction.
	budget   *Budget
	onLate   func(isLate bool)
	filled   chan struct{} // capacity 1; wakes Wait
	released chan struct{} // capacity 1; wakes AwaitRoom and AwaitEmpty

	// Guarded by mu.
	mu       sync.Mutex
	items    []item[T] // oldest first
	taken    int       // how many of items
	bytes    int       // of items
	backlog  backlog
	excuses  excuses
	lateness lateness
}

type item[T any] struct {
	value T
	bytes int
	since moment // from when it counts as waiting
}

// New returns an empty Queue. It calls onLate when it has become late, and when that is over. Those calls
// come one at a time, and must not use the Queue.
func New[T any](budget *Budget, onLate func(isLate bool)) *Queue[T] {
	return &Queue[T]{budget: budget, onLate: onLate, filled: make(chan struct{}, 1), released: make(chan struct{}, 1)}
}

// Put adds an item that has just arrived, and that takes so many bytes of memory.
func (q *Queue[T]) Put(now time.Time, value T, bytes int) {
	q.mu.Lock()
	q.backlog.review(now, q.bytes)
	q.backlog.add(now, bytes, len(q.items) == 0)
	since := q.backlog.since
	if since.at.IsZero() {
		since = q.excuses.moment(now)
	}
	q.items = append(q.items, item[T]{value, bytes, since})
	q.bytes += bytes
	q.budget.held.Add(int64(bytes))
	q.watchLateness(now)
	q.mu.Unlock()
	wake(q.filled)
}

// Interrupt says that the connection has ended. What the origin still holds then counts until Close.
func (q *Queue[T]) Interrupt() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.backlog.review(time.Now(), q.bytes)
	q.backlog.isInterrupted = true
}

// AwaitRoom waits while the queue is at its bound. It returns an error if ctx ends first.
func (q *Queue[T]) AwaitRoom(ctx context.Context) error {
	for q.stopIfFull() {
		if err := q.awaitRelease(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (q *Queue[T]) stopIfFull() (isFull bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	free := SharedBytes - int(q.budget.held.Load())
	isFull = len(q.items) > 0 && q.bytes >= max(free, ownBytes)
	switch {
	case isFull:
		q.backlog.stop(q.excuses.moment(time.Now()), q.items[0].since.at, q.bytes)
	case q.backlog.isStopped():
		q.backlog.resume(time.Now(), q.bytes)
	}
	return isFull
}

// AwaitEmpty waits until all items are done. It returns an error if ctx ends first.
func (q *Queue[T]) AwaitEmpty(ctx context.Context) error {
	for {
		q.mu.Lock()
		isEmpty := len(q.items) == 0
		q.mu.Unlock()
		if isEmpty {
			return nil
		}
		if err := q.awaitRelease(ctx); err != nil {
			return err
		}
	}
}

func (q *Queue[T]) awaitRelease(ctx context.Context) error {
	select {
	case <-q.released:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Wait waits until an item can be taken. So whoever puts must end with an item that says so.
func (q *Queue[T]) Wait() {
	for q.Waiting() == 0 {
		<-q.filled
	}
}

// Waiting returns how many items can be taken.
func (q *Queue[T]) Waiting() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items) - q.taken
}

// Peek returns what Take would, if there is anything.
func (q *Queue[T]) Peek() (value T, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.taken == len(q.items) {
		return value, false
	}
	return q.items[q.taken].value, true
}

// Take returns the oldest item that is waiting. There must be one.
func (q *Queue[T]) Take() T {
	q.mu.Lock()
	defer q.mu.Unlock()
	next := &q.items[q.taken]
	q.taken++
	return next.value
}

// Done says that the items which were taken are committed.
func (q *Queue[T]) Done() {
	q.mu.Lock()
	q.release(q.taken)
	if q.lateness.isLate {
		q.judgeLateness(time.Now())
	}
	q.mu.Unlock()
	wake(q.released)
}

// Close discards all items. Nothing may be put afterwards, and onLate is not called any more.
func (q *Queue[T]) Close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.release(len(q.items))
	q.items, q.backlog = nil, backlog{}
	q.lateness.stop()
}

// release drops the first n items. The caller holds mu.
func (q *Queue[T]) release(n int) {
	bytes := 0
	for i := range n {
		bytes += q.items[i].bytes
	}
	left := copy(q.items, q.items[n:])
	clear(q.items[left:])
	q.items, q.taken = q.items[:left], 0
	q.bytes -= bytes
	q.budget.held.Add(-int64(bytes))
}

func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

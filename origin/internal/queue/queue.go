// Package queue batches the messages of a connection whose library reads them one at a time.
package queue

import (
	"context"
	"sync"

	"freshet/origin/sse"
)

// Put waits while so much is queued.
const (
	maxMessages = 512
	maxBytes    = 1 << 20
)

// A Queue passes messages from one goroutine to another. Make one with New.
type Queue struct {
	filled, drained chan struct{}

	// Guarded by mu.
	mu       sync.Mutex
	messages []sse.Event
	bytes    int
	err      error
}

// New returns an empty Queue.
func New() *Queue { return &Queue{filled: make(chan struct{}, 1), drained: make(chan struct{}, 1)} }

// Put adds a message, and then waits until there is room for another or ctx ends.
func (q *Queue) Put(ctx context.Context, message sse.Event) {
	q.mu.Lock()
	q.messages, q.bytes = append(q.messages, message), q.bytes+len(message.Data)
	full := q.full()
	q.mu.Unlock()
	wake(q.filled)
	if full {
		select {
		case <-q.drained:
		case <-ctx.Done():
		}
	}
}

func (q *Queue) full() bool { return len(q.messages) >= maxMessages || q.bytes >= maxBytes }

// Fail makes Next return err after the queued messages.
func (q *Queue) Fail(err error) {
	q.mu.Lock()
	q.err = err
	q.mu.Unlock()
	wake(q.filled)
}

// Next waits for messages, and returns all that are queued.
func (q *Queue) Next(ctx context.Context) ([]sse.Event, error) {
	for {
		q.mu.Lock()
		if q.full() {
			wake(q.drained)
		}
		messages, err := q.messages, q.err
		q.messages, q.bytes = nil, 0
		q.mu.Unlock()
		if len(messages) > 0 {
			return messages, nil
		}
		if err != nil {
			return nil, err
		}
		select {
		case <-q.filled:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

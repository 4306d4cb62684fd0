// Package blocking gives a context to the read of a library that has none, or that closes the connection
// when the context ends.
package blocking

import (
	"context"
	"sync"

	"freshet/origin/sse"
)

// NextAll reads no further while so much is waiting.
const (
	maxMessages = 512
	maxBytes    = 1 << 20
)

// A Reader serves one goroutine. Its own goroutine ends with the connection, or sooner.
type Reader struct {
	read       func() (sse.Event, error)
	connection context.Context
	filled     chan struct{} // capacity 1

	// Guarded by mu.
	mu        sync.Mutex
	isReading bool // the goroutine runs
	readsOn   bool // it does not end after one message
	messages  []sse.Event
	bytes     int
	err       error // after the messages
}

// NewReader returns a Reader for a function that returns when the connection's context ends.
func NewReader(connection context.Context, read func() (sse.Event, error)) *Reader {
	return &Reader{read: read, connection: connection, filled: make(chan struct{}, 1)}
}

// Next returns the next message. If ctx ends first, the read goes on in a goroutine, and the next call
// returns its result. It must not be called after NextAll.
func (r *Reader) Next(ctx context.Context) ([]sse.Event, error) {
	r.mu.Lock()
	isIdle := !r.isReading && len(r.messages) == 0 && r.err == nil
	r.mu.Unlock()
	if !isIdle || ctx.Done() != r.connection.Done() {
		return r.await(ctx)
	}
	message, err := r.read()
	if err != nil {
		return nil, err
	}
	return []sse.Event{message}, nil
}

// NextAll goes on reading between its calls, and returns all that has come. It is for a caller that commits
// after each call.
func (r *Reader) NextAll(ctx context.Context) ([]sse.Event, error) {
	r.mu.Lock()
	r.readsOn = true
	r.mu.Unlock()
	return r.await(ctx)
}

func (r *Reader) await(ctx context.Context) ([]sse.Event, error) {
	for {
		if messages, err := r.take(); len(messages) > 0 || err != nil {
			return messages, err
		}
		select {
		case <-r.filled:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// take returns what is waiting, and starts the goroutine if more is wanted.
func (r *Reader) take() ([]sse.Event, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	messages := r.messages
	r.messages, r.bytes = nil, 0
	if !r.isReading && r.err == nil && (r.readsOn || len(messages) == 0) {
		r.isReading = true
		go r.fill()
	}
	if len(messages) > 0 {
		return messages, nil
	}
	return nil, r.err
}

func (r *Reader) fill() {
	for goesOn := true; goesOn; {
		message, err := r.read()
		r.mu.Lock()
		r.err = err
		if err == nil {
			r.messages, r.bytes = append(r.messages, message), r.bytes+len(message.Data)
		}
		goesOn = err == nil && r.readsOn && len(r.messages) < maxMessages && r.bytes < maxBytes
		r.isReading = goesOn
		r.mu.Unlock()
		select {
		case r.filled <- struct{}{}:
		default:
		}
	}
}

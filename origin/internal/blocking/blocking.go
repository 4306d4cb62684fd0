// Package blocking gives a context to the read of a library that has none, or that closes the connection
// when the context ends.
package blocking

import (
	"context"

	"freshet/origin/sse"
)

// A Reader reads one message at a time, for one goroutine.
type Reader struct {
	read       func() (sse.Event, error)
	connection context.Context
	pending    chan result // of a read that was interrupted; nil = none
}

type result struct {
	message sse.Event
	err     error
}

// NewReader returns a Reader for a function that returns when the connection's context ends.
func NewReader(connection context.Context, read func() (sse.Event, error)) *Reader {
	return &Reader{read: read, connection: connection}
}

// Next returns the next message. If ctx ends first, the read goes on in a goroutine, and the next call
// returns its result.
func (r *Reader) Next(ctx context.Context) ([]sse.Event, error) {
	if r.pending == nil && ctx.Done() == r.connection.Done() {
		return listOf(r.read())
	}
	if r.pending == nil {
		r.pending = make(chan result, 1)
		go func(to chan<- result) {
			message, err := r.read()
			to <- result{message, err}
		}(r.pending)
	}
	select {
	case got := <-r.pending:
		r.pending = nil
		return listOf(got.message, got.err)
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

func listOf(message sse.Event, err error) ([]sse.Event, error) {
	if err != nil {
		return nil, err
	}
	return []sse.Event{message}, nil
}

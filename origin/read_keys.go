package origin

import (
	"context"
	"errors"
	"time"
)

// awaitReadWithKeys is awaitRead for a feed with a KeyPlan.
func (rl *readLoop) awaitReadWithKeys(ctx, connection context.Context) {
	k, r := rl.keys, &rl.conn.reader
	if rl.source.can.Poll > 0 {
		put(rl.conn.queue, rl.readPoll(ctx, connection))
		return
	}
	if !r.hasSteps && !k.socket.IsConnected() {
		k.socket.Connected(time.Now())
	}
	if k.socket.IsConnected() && r.duplex == nil && r.ahead == nil {
		put(rl.conn.queue, rl.readUntilDue(ctx, connection))
		return
	}
	rl.awaitReadInCall(ctx, connection)
}

// readUntilDue is for a Reader that takes one call at a time. It returns no messages when followPlan
// has something to do.
func (rl *readLoop) readUntilDue(ctx, connection context.Context) (result read) {
	if err := rl.planner.followPlan(ctx); err != nil {
		return failedRead(err, rl.conn.reader.readerState)
	}
	defer rl.waiter.saveWait()
	waiting, interrupt := context.WithCancelCause(connection)
	done := make(chan struct{})
	go func(r reader) {
		defer close(done)
		result = r.read(waiting)
	}(rl.conn.reader)
	rl.keys.await(ctx, done, time.Time{})
	interrupt(errInterrupted)
	<-done
	if errors.Is(result.err, errInterrupted) && connection.Err() == nil {
		result.messages, result.err = nil, nil
	}
	return result
}

// readPoll is reader.read for a poll with a KeyPlan.
func (rl *readLoop) readPoll(ctx, connection context.Context) (result read) {
	r := rl.conn.reader
	if poll, ok := r.Reader.(*poller); ok && poll.returned {
		if err := rl.planner.awaitPoll(ctx, connection, poll); err != nil {
			return failedRead(err, r.readerState)
		}
	}
	rl.waiter.call(ctx, func(*caller) { result = r.read(connection) })
	if result.err == nil {
		rl.keys.poll.Accepted()
	}
	return result
}

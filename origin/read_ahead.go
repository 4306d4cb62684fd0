package origin

import (
	"context"
	"time"

	"freshet/origin/internal/queue"
	"freshet/origin/sse"
)

// Every call of Reader.Next becomes a read in the connection's queue. If the Reader allows it, a goroutine makes
// those calls, so that a commit holds up nothing. The pull then sees the Reader only as each read describes it.

// A read is the result of one call of Reader.Next.
type read struct {
	messages []sse.Event
	err      error // it ends the connection
	received int   // bytes, with framing where that is known
	arrived  time.Time
	waited   time.Duration // in that call: neither for a commit, nor for room in the queue
	state    readerState   // after that call
}

// A readerState is what a Reader says about itself, through Place and its optional methods.
type readerState struct {
	place       string
	isBehind    bool
	isInMessage bool
	isWaiting   bool
	hasSteps    bool
}

// overhead is the memory that a read or a message takes besides its text, in bytes.
const overhead = 128

// failedRead ends a connection for a reason that is not the Reader's.
func failedRead(err error, state readerState) read {
	return read{err: err, arrived: time.Now(), state: state}
}

func put(q *queue.Queue[read], r read) {
	bytes := overhead + len(r.state.place)
	for i := range r.messages {
		m := &r.messages[i]
		bytes += overhead + len(m.ID) + len(m.Type) + len(m.Key) + len(m.Topic) + len(m.Data)
	}
	q.Put(r.arrived, r, bytes)
}

// startReading gives the connection its queue, and reads ahead if the Reader allows it. stop discards what
// is left, and returns when the Reader is no longer in use.
func (rl *readLoop) startReading(connection context.Context) (stop func()) {
	q := queue.New[read](&rl.source.budget, rl.scope.noteLate)
	rl.conn.queue = q
	rl.scope.lag.connected(q)
	done := make(chan struct{})
	if r := rl.conn.reader; r.ahead != nil {
		go func() {
			defer close(done)
			r.readAhead(connection, q)
		}()
	}
	return func() {
		if rl.conn.reader.ahead != nil {
			rl.conn.disconnect(nil)
			<-done
		}
		rl.scope.lag.disconnected()
		q.Close()
		rl.conn.queue = nil
	}
}

// readAhead fills the queue until the connection ends. The last read has an error.
func (r *reader) readAhead(connection context.Context, q *queue.Queue[read]) {
	for {
		next := r.read(connection)
		put(q, next)
		if next.err != nil {
			q.Interrupt()
			return
		}
		var err error
		if r.ahead.MayReadAhead() {
			err = q.AwaitRoom(connection)
		} else {
			err = q.AwaitEmpty(connection)
		}
		if err != nil {
			put(q, failedRead(err, next.state))
			return
		}
	}
}

// fill returns when the queue has a read.
func (r *reader) fill(connection context.Context, q *queue.Queue[read]) {
	if r.ahead != nil {
		q.Wait()
		return
	}
	put(q, r.read(connection))
}

// read calls Next.
func (r *reader) read(ctx context.Context) read {
	began := time.Now()
	messages, err := r.Next(ctx)
	arrived := time.Now()
	result := read{messages: messages, err: err, arrived: arrived, waited: arrived.Sub(began), state: r.describe()}
	if r.counter != nil {
		result.received = r.counter.received()
		return result
	}
	for i := range messages {
		if !messages[i].Control() {
			result.received += len(messages[i].Data)
		}
	}
	return result
}

// describe asks the Reader for its state.
func (r *reader) describe() readerState {
	return readerState{
		place:       r.Place(),
		isBehind:    r.backlog != nil && r.backlog.Behind(),
		isInMessage: r.framing != nil && r.framing.isInMessage(),
		isWaiting:   r.waits != nil && r.waits.Waiting(),
		hasSteps:    r.steps != nil && r.steps.HasSteps(),
	}
}

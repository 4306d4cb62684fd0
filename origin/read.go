package origin

import (
	"cmp"
	"context"
	"errors"
	"time"

	"freshet/origin/internal/health"
	"freshet/origin/internal/queue"
	"freshet/origin/internal/reconciler"
	"freshet/origin/internal/repeats"
	"freshet/origin/internal/replay"
	"freshet/origin/sse"
)

// A replay comes at once, so its lag grows with the connection's age. It is over when the lag
// is at most that age divided by replayLagDivisor.
const replayLagDivisor = 4

// A readLoop reads a connection, and has what arrives committed in batches.
type readLoop struct {
	source     *Source
	scope      *scope
	conn       *connState
	caller     *caller
	keys       *plannedKeys
	repair     *repair
	bases      *bases
	position   *position
	gaps       *gapWriter
	repairer   *repairer
	dedup      *deduplicator
	commits    *committer
	differ     *differ
	planner    *keyPlanner
	waiter     *waiter
	translator *translator
	receiver   *receiver
}

// read delivers the messages of a connection until it ends. Commits run under ctx, so that the end
// of the connection leaves none in doubt.
func (rl *readLoop) read(ctx, connection context.Context, opening *replay.Opening, isReplaying bool) error {
	rl.receiver.followReader() // a log knows its place before the first message
	var replayBegan time.Time
	maxEvents := queue.MaxBatchEvents
	if rl.source.optional.repeats == nil { // only the pull recognizes what a commit that failed in part has left
		maxEvents = repeats.Size / 2
	}
	for limit := queue.NewBatchLimit(maxEvents); ; {
		// Wait for the origin, unless it has sent more during the last commit.
		idleFrom := time.Now()
		rl.awaitRead(ctx, connection)
		began := time.Now()
		rl.translator.fetches.waitedFor(began.Sub(idleFrom))
		if first, _ := rl.conn.queue.Peek(); first.err != nil {
			rl.conn.reader.readerState = first.state
			rl.conn.hasOriginFailed = connection.Err() == nil
			return cmp.Or(context.Cause(connection), first.err)
		}
		if rl.conn.reader.ahead != nil && ctx.Err() != nil { // a successor asks the origin again
			return context.Cause(ctx)
		}
		opening.NoteReceived()
		rl.scope.health.Received(isReplaying)

		// Turn what is waiting into one batch, and commit that.
		isHeard, err := rl.gather(ctx, &limit, began.Add(queue.MaxBatchTime))
		if err != nil {
			return err
		}
		gathered, bytes, hasEvents := time.Now(), rl.commits.batch.bytes, rl.commits.batch.events > 0
		if err := rl.commits.flush(ctx); err != nil {
			return err
		}
		rl.conn.queue.Done()
		if hasEvents {
			replayBegan = cmp.Or(replayBegan, began)
			limit.Follow(bytes, time.Since(gathered))
		}
		if _, err := rl.commits.republishResent(ctx); err != nil {
			return err
		}

		// A gap alone says nothing of what follows it.
		if rl.conn.reader.backlog != nil && !rl.conn.reader.isBehind && rl.gaps.losses.open.len() > 0 {
			if err := rl.commits.caughtUp(ctx, backlogPause); err != nil {
				return err
			}
		}
		next, hasNext := rl.conn.queue.Peek()
		isBusy := hasNext && next.err == nil
		owesReplay := isReplaying && rl.conn.queue.Lag() > time.Since(cmp.Or(replayBegan, began))/replayLagDivisor
		isReplaying = owesReplay || isReplaying && !hasEvents
		rl.scope.health.Handled(health.Batch{
			Arrived: rl.conn.arrived, IsHeard: isHeard, HasNext: isBusy, IsReplaying: owesReplay,
			CatchUp: rl.translator.fetches.catchUpTime(),
		})
		if !isBusy || !opening.Includes(next.arrived) {
			opening.NoteCommitted(rl.conn.reader.isInMessage)
		}
	}
}

// gather adds the reads that are waiting to the batch, up to its limits or the end of the connection. It
// reports whether the origin has sent anything in them.
func (rl *readLoop) gather(ctx context.Context, limit *queue.BatchLimit, until time.Time) (isHeard bool, err error) {
	for i := range rl.conn.queue.Waiting() {
		if next, _ := rl.conn.queue.Peek(); next.err != nil {
			break
		}
		r := rl.conn.queue.Take()
		rl.beginRound(&r, i == 0)
		if err := rl.receiver.receiveRead(ctx, &r); err != nil {
			return isHeard, err
		}
		isHeard = isHeard || r.received > 0
		b := &rl.commits.batch
		isFull := limit.IsReached(b.events, b.bytes, b.largestGroup) || time.Now().After(until)
		if isFull || rl.repair.holdsPlace() && rl.bases.merging { // patches wait for the response's values
			break
		}
	}
	return isHeard, nil
}

// beginRound is called for each read. A round is a batch, or what follows a pause of the origin. What a connection
// begins with belongs to the round of its opening, so that a loss which both the relay and the origin notice gets one gap.
func (rl *readLoop) beginRound(r *read, beginsBatch bool) {
	followsOpening := !rl.conn.hasMessages || rl.conn.passedType == sse.TypeOpen
	if beginsBatch && !followsOpening || r.waited >= backlogPause {
		rl.gaps.losses.beginRound()
	}
	rl.dedup.releaseStored()
	rl.conn.waited += r.waited
	if len(r.messages) > 0 {
		rl.conn.hasMessages, rl.conn.passedType = true, r.messages[len(r.messages)-1].Type
	}
}

// awaitRead returns when the queue has a read.
func (rl *readLoop) awaitRead(ctx, connection context.Context) {
	rl.caller.cursor = rl.position.continuity.Cursor()
	rl.gaps.repeatGapsIfDue(ctx)
	switch {
	case rl.keys != nil:
		rl.awaitReadWithKeys(ctx, connection)
	case rl.repair.isPending(), rl.commits.resent.isPending():
		rl.awaitReadAndFollowUp(ctx, connection)
	case rl.gaps.owesGaps():
		rl.awaitReadInCall(ctx, connection)
	default:
		rl.conn.reader.fill(connection, rl.conn.queue)
		rl.waiter.saveWait()
	}
	if rl.source.can.Poll > 0 {
		rl.translator.noteRequest()
	}
}

// awaitReadInCall sees to gaps and keys while it waits. In awaitRead, its closure would cost each read allocations.
func (rl *readLoop) awaitReadInCall(ctx, connection context.Context) {
	r, q := rl.conn.reader, rl.conn.queue
	rl.waiter.call(ctx, func(*caller) { r.fill(connection, q) })
}

// awaitReadAndFollowUp mends what gaps have left while it waits. A failure ends the connection.
func (rl *readLoop) awaitReadAndFollowUp(ctx, connection context.Context) {
	done := make(chan struct{})
	go func(r reader, q *queue.Queue[read]) {
		defer close(done)
		r.fill(connection, q)
	}(rl.conn.reader, rl.conn.queue)
	defer func() { <-done }()
	for {
		repairAt, repairErr := rl.differ.followRepair(ctx)
		resentAt, resentErr := rl.commits.republishResent(ctx)
		if err := cmp.Or(repairErr, resentErr); err != nil {
			rl.conn.disconnect(err)
			return
		}
		var due <-chan time.Time
		if at := reconciler.Earliest(repairAt, resentAt, rl.gaps.repeatGapsIfDue(ctx)); !at.IsZero() {
			due = time.After(time.Until(at))
		}
		select {
		case <-done:
			return
		case <-due:
		case result := <-rl.repair.running():
			rl.repairer.takeResult(result)
		}
	}
}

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

package origin

import (
	"cmp"
	"context"
	"time"

	"freshet/origin/internal/health"
	"freshet/origin/internal/queue"
	"freshet/origin/internal/reconciler"
	"freshet/origin/sse"
)

// A Reader is one connection of a Transport, or of Source.Open. It returns the origin's messages as
// events.
//
// A Reader of a log should also have the method Behind() bool, which reports whether the origin had
// more messages than Next last returned. It tells the Source where the backlog behind a gap ends.
//
// A Reader should also have the method MayReadAhead() bool, which is called first, and then after each Next.
// While it returns true, the Source calls Next again during a commit, on another goroutine, and commits together all
// that has come meanwhile. The events must then stay valid, and Next must return when its context ends. Without that
// method the Source commits the events before it calls Next again, so each call costs a round trip between relays.
type Reader interface {
	// Next waits for the next event, and returns it with those that have already come after it, a few hundred events at
	// most. They are committed together.
	//
	// The record sets the event's Topic and ID; the ID is the same for every reader. If the log has lost records, an
	// event of type sse.TypeGap without a Topic comes before the record after them.
	//
	// After an error, the log is opened again. If the origin refused, the error has a method HTTPStatus() int.
	Next(ctx context.Context) ([]sse.Event, error)
	// Place returns the place after the last event that Next returned; before the first call, the place where the
	// reader began. Every relay can give it to Open.
	Place() string
	// Close closes the connection.
	Close()
}

// A replay comes at once, so its lag grows with the connection's age. It is over when the lag
// is at most that age divided by replayLagDivisor.
const replayLagDivisor = 4

// read delivers the messages of a connection until it ends. Commits run under ctx, so that the end
// of the connection leaves none in doubt.
func (p *pull) read(ctx, connection context.Context, opening *opening, isReplaying bool) error {
	p.followReader() // a log knows its place before the first message
	var replayBegan time.Time
	for limit := p.source.newBatchLimit(); ; {
		// Wait for the origin, unless it has sent more during the last commit.
		idleFrom := time.Now()
		p.awaitRead(ctx, connection)
		began := time.Now()
		p.fetches.waitedFor(began.Sub(idleFrom))
		if first, _ := p.conn.queue.Peek(); first.err != nil {
			p.conn.reader.readerState = first.state
			p.conn.hasOriginFailed = connection.Err() == nil
			return cmp.Or(context.Cause(connection), first.err)
		}
		if p.conn.reader.ahead != nil && ctx.Err() != nil { // a successor asks the origin again
			return context.Cause(ctx)
		}
		opening.noteReceived()
		p.scope.health.Received(isReplaying)

		// Turn what is waiting into one batch, and commit that.
		isHeard, err := p.gather(ctx, &limit, began.Add(maxBatchTime))
		if err != nil {
			return err
		}
		gathered, bytes, hasEvents := time.Now(), p.out.commits.batch.bytes, p.out.commits.batch.events > 0
		if err := p.out.commits.flush(ctx); err != nil {
			return err
		}
		p.conn.queue.Done()
		if hasEvents {
			replayBegan = cmp.Or(replayBegan, began)
			limit.follow(bytes, time.Since(gathered))
		}
		if _, err := p.out.commits.republishResent(ctx); err != nil {
			return err
		}

		// A gap alone says nothing of what follows it.
		if p.conn.reader.backlog != nil && !p.conn.reader.isBehind && p.out.gaps.losses.open.len() > 0 {
			if err := p.out.commits.caughtUp(ctx, backlogPause); err != nil {
				return err
			}
		}
		next, hasNext := p.conn.queue.Peek()
		isBusy := hasNext && next.err == nil
		owesReplay := isReplaying && p.conn.queue.Lag() > time.Since(cmp.Or(replayBegan, began))/replayLagDivisor
		isReplaying = owesReplay || isReplaying && !hasEvents
		p.scope.health.Handled(health.Batch{
			Arrived: p.conn.arrived, IsHeard: isHeard, HasNext: isBusy, IsReplaying: owesReplay, CatchUp: p.fetches.catchUpTime(),
		})
		if !isBusy || !opening.includes(next.arrived) {
			opening.noteCommitted(p.conn.reader.isInMessage)
		}
	}
}

// gather adds the reads that are waiting to the batch, up to its limits or the end of the connection. It
// reports whether the origin has sent anything in them.
func (p *pull) gather(ctx context.Context, limit *batchLimit, until time.Time) (isHeard bool, err error) {
	for i := range p.conn.queue.Waiting() {
		if next, _ := p.conn.queue.Peek(); next.err != nil {
			break
		}
		r := p.conn.queue.Take()
		p.beginRound(&r, i == 0)
		if err := p.receiveRead(ctx, &r); err != nil {
			return isHeard, err
		}
		isHeard = isHeard || r.received > 0
		isFull := limit.isReached(&p.out.commits.batch) || time.Now().After(until)
		if isFull || p.repair.holdsPlace() && p.bases.merging { // patches wait for the response's values
			break
		}
	}
	return isHeard, nil
}

// receiveRead takes the messages of one read to the batch.
func (p *pull) receiveRead(ctx context.Context, r *read) error {
	if !p.conn.reader.isBehind {
		if err := p.out.commits.caughtUp(ctx, r.waited); err != nil {
			return err
		}
	}
	p.conn.reader.readerState, p.conn.arrived = r.state, r.arrived
	p.source.Metrics.bytes.Add(float64(r.received))
	for i := range r.messages {
		if err := p.receive(ctx, &r.messages[i]); err != nil {
			return err
		}
		p.out.position.passedID = cmp.Or(r.messages[i].ID, p.out.position.passedID)
	}
	if err := p.checkBareID(ctx); err != nil {
		return err
	}
	p.followReader() // an id can come without a message
	p.noteAccepted()
	return nil
}

// beginRound is called for each read. A round is a batch, or what follows a pause of the origin. What a connection
// begins with belongs to the round of its opening, so that a loss which both the relay and the origin notice gets one gap.
func (p *pull) beginRound(r *read, beginsBatch bool) {
	followsOpening := !p.conn.hasMessages || p.conn.passedType == sse.TypeOpen
	if beginsBatch && !followsOpening || r.waited >= backlogPause {
		p.out.gaps.losses.round++
	}
	if !p.out.position.continuity.IsBehind() {
		p.out.dedup.overlap.stored = nil
	}
	p.conn.waited += r.waited
	if len(r.messages) > 0 {
		p.conn.hasMessages, p.conn.passedType = true, r.messages[len(r.messages)-1].Type
	}
}

// awaitRead returns when the queue has a read.
func (p *pull) awaitRead(ctx, connection context.Context) {
	p.caller.cursor = p.out.position.continuity.Cursor()
	p.out.gaps.repeatGapsIfDue(ctx)
	switch {
	case p.keys != nil:
		p.awaitReadWithKeys(ctx, connection)
	case p.repair.isPending(), p.out.commits.resent.isPending():
		p.awaitReadAndFollowUp(ctx, connection)
	case p.out.gaps.owesGaps():
		p.awaitReadInCall(ctx, connection)
	default:
		p.conn.reader.fill(connection, p.conn.queue)
		p.saveWait()
	}
	if p.source.can.Poll > 0 {
		p.noteRequest()
	}
}

// awaitReadInCall sees to gaps and keys while it waits. In awaitRead, its closure would cost each read allocations.
func (p *pull) awaitReadInCall(ctx, connection context.Context) {
	r, q := p.conn.reader, p.conn.queue
	p.call(ctx, func(*caller) { r.fill(connection, q) })
}

// awaitReadAndFollowUp mends what gaps have left while it waits. A failure ends the connection.
func (p *pull) awaitReadAndFollowUp(ctx, connection context.Context) {
	done := make(chan struct{})
	go func(r reader, q *queue.Queue[read]) {
		defer close(done)
		r.fill(connection, q)
	}(p.conn.reader, p.conn.queue)
	defer func() { <-done }()
	for {
		repairAt, repairErr := p.out.differ.followRepair(ctx)
		resentAt, resentErr := p.out.commits.republishResent(ctx)
		if err := cmp.Or(repairErr, resentErr); err != nil {
			p.conn.disconnect(err)
			return
		}
		var due <-chan time.Time
		if at := reconciler.Earliest(repairAt, resentAt, p.out.gaps.repeatGapsIfDue(ctx)); !at.IsZero() {
			due = time.After(time.Until(at))
		}
		select {
		case <-done:
			return
		case <-due:
		case result := <-p.repair.running():
			p.out.repairer.takeResult(result)
		}
	}
}

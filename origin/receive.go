package origin

import (
	"cmp"
	"context"
	"errors"

	"freshet/origin/sse"
)

// A receiver takes each message through the parts below it.
type receiver struct {
	source     *Source
	scope      *scope
	conn       *connState
	caller     *caller
	bases      *bases
	position   *position
	commits    *committer
	merger     *merger
	applier    *applier
	planner    *keyPlanner
	translator *translator
	resumer    *resumer

	outputs []Output // a buffer for the current message
}

// receiveRead takes the messages of one read to the batch.
func (rc *receiver) receiveRead(ctx context.Context, r *read) error {
	if !rc.conn.reader.isBehind {
		if err := rc.commits.caughtUp(ctx, r.waited); err != nil {
			return err
		}
	}
	rc.conn.reader.readerState, rc.conn.arrived = r.state, r.arrived
	rc.source.Metrics.bytes.Add(float64(r.received))
	if rc.source.can.Poll > 0 && len(r.messages) == 0 { // a 204
		if err := rc.applier.settleGap(ctx, nil); err != nil {
			return err
		}
	}
	for i := range r.messages {
		if err := rc.receive(ctx, &r.messages[i]); err != nil {
			return err
		}
		rc.position.passedID = cmp.Or(r.messages[i].ID, rc.position.passedID)
	}
	if err := rc.resumer.checkBareID(ctx); err != nil {
		return err
	}
	rc.followReader() // an id can come without a message
	rc.resumer.noteAccepted()
	return nil
}

// receive takes one message from the transport to the batch. After an error the caller must
// reconnect.
func (rc *receiver) receive(ctx context.Context, m *sse.Event) error {
	clear(rc.outputs)
	rc.caller.session.Accepted()
	if observe := rc.source.Observe; observe != nil && !m.Control() {
		observe(*m)
	}
	rc.conn.message = messageState{isResumeEvent: m.ID != "" && m.ID == rc.conn.resumedFrom}
	if rc.source.EventTime != nil {
		rc.conn.message.untimed = m.Data
	}
	rc.outputs = rc.planner.withoutUnsubscribed(rc.translator.interpret(ctx, rc.outputs[:0], m))
	rc.conn.message.isTruncated = rc.translator.isTruncatedPoll()
	if err := rc.resumer.checkID(ctx, m, rc.outputs); err != nil {
		return err
	}
	if rc.conn.message.failedFetch.err != nil {
		return rc.applyFailedFetch(ctx, rc.outputs)
	}
	outputs, fits := rc.outputs, false
	defer func() { rc.record(m, outputs) }()
	if rc.conn.message.isInterpreted {
		vetted, isWhole, err := rc.translator.vetMessage(ctx, outputs)
		if err != nil {
			return err
		}
		outputs, fits = vetted, isWhole
	}
	rc.commits.noteResentSnapshot(ctx, outputs)
	if err := rc.applier.apply(ctx, outputs); err != nil {
		return err
	}
	if err := rc.merger.publishWithheld(ctx); err != nil {
		return err
	}
	if rc.bases.trim(); fits {
		rc.translator.interpreter.Commit()
	}
	return nil
}

// applyFailedFetch reports the loss of a message, and moves the cursor past it. It returns why the
// connection ends. A poll just fails.
func (rc *receiver) applyFailedFetch(ctx context.Context, outputs []Output) error {
	failed := rc.conn.message.failedFetch
	if failed.isInterrupted {
		return failed.err
	}
	if rc.source.can.Poll > 0 {
		rc.scope.drop(droppedTransform, failed.err)
		return failed.err
	}
	if err := rc.applier.apply(ctx, outputs); err != nil {
		return err
	}
	rc.translator.fetches.noteAbandoned(failed.digest)
	if side, ok := errors.AsType[*sideError](failed.err); ok && side.err == errFetchBacklog {
		rc.position.advance("") // the origin would replay the backlog
	}
	return failed.err
}

// followReader moves the cursor to the Reader's place, unless a Transform keeps it.
func (rc *receiver) followReader() {
	if place := rc.conn.reader.place; rc.source.Transform == nil || !rc.translator.ownCursor && place != "" {
		rc.commits.follow(place)
	}
}

// record passes on a message that was interpreted, or of which something was dropped. Any other is in
// its topic as it came.
func (rc *receiver) record(m *sse.Event, outputs []Output) {
	s := rc.source
	if s.optional.recorder == nil {
		return
	}
	hasDrop := false
	for i := range outputs {
		if o := &outputs[i]; o.Err != nil {
			o.Text, hasDrop = string(reasonOf(o.Err)), true
		}
	}
	isInterpreted := s.maps() || s.Updates != "" || s.can.Poll > 0 || s.KeyPlan != nil
	if hasDrop || isInterpreted && !m.Control() {
		s.optional.recorder.Record(rc.scope.topic, m, outputs)
	}
}

package origin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"freshet/origin/sse"
)

// An applier lets outputs take effect. Its methods recurse: a snapshot consists of outputs, and a gap among outputs
// may have earlier snapshots applied again.
type applier struct {
	source    *Source
	scope     *scope
	conn      *connState
	caller    *caller
	repair    *repair
	bases     *bases
	store     *stateReader
	position  *position
	gaps      *gapWriter
	ownership *ownership
	repairer  *repairer
	commits   *committer
	merger    *merger
	remover   *remover
	differ    *differ
}

// apply lets the outputs of one message take effect.
func (ap *applier) apply(ctx context.Context, outputs []Output) error {
	var items, snapshots int
	var unusable error // why the last item was dropped
	for i := range outputs {
		switch o := &outputs[i]; ap.scope.vet(o) {
		case OutputItem:
			items++
		case OutputSnapshot:
			snapshots++
		case OutputLost, OutputIgnored:
			if !errors.Is(o.Err, errSkipped) {
				unusable = o.Err
			}
		}
	}
	switch {
	case ap.source.can.Poll > 0:
		return ap.applyPoll(ctx, outputs)
	case items > 0:
		ap.scope.health.Mapped()
	case unusable != nil:
		ap.scope.unmapped(ap.conn.arrived, unusable)
	}
	ap.conn.message.hasSnapshot = snapshots > 0
	if ap.conn.message.hasSnapshot {
		defer ap.repairer.noteSnapshots(outputs) // after any gap among them
	}
	if snapshots > 0 && ap.source.hasWholeValues(outputs) {
		return ap.applyKeyedSnapshot(ctx, outputs)
	} else if snapshots > 0 {
		return ap.applySnapshot(ctx, outputs)
	}
	for i := range outputs {
		if err := ap.applyOne(ctx, &outputs[i]); err != nil {
			return err
		}
	}
	return nil
}

func (ap *applier) applyOne(ctx context.Context, o *Output) error {
	switch o.Kind {
	case OutputItem:
		if !o.Event.Control() {
			ap.caller.session.Worked()
		}
		return ap.applyItem(ctx, o)
	case OutputCursor:
		// Commit up to the first cursor at once. From then on, a failed commit can be asked for again.
		ap.commits.follow(o.Text)
		if ap.position.continuity.Cursor() == "" {
			return ap.commits.flush(ctx)
		}
	case OutputGap:
		return ap.applyItem(ctx, &Output{Event: sse.Event{Type: sse.TypeGap, Topic: o.Event.Topic}})
	case OutputLost:
		return ap.applyLoss(ctx, o)
	case OutputIgnored:
		ap.scope.drop(reasonOf(o.Err), o.Err)
	case OutputFail:
		ap.scope.drop(droppedFailure, o.Err)
		if err := ap.commits.flush(ctx); err != nil { // earlier events must not end the suspicion
			return err
		}
		if ap.caller.session.Reported() || ap.conn.reader.isWaiting {
			return o.Err
		}
		if ap.scope.health.Suspect(o.Err) && ap.source.mayWarn() {
			ap.scope.log.Warn("feed reported an error", "error", ap.source.Describe(o.Err))
		}
	case OutputSend:
		return ap.conn.send(ctx, o.Text)
	case OutputReconnect:
		if err := ap.commits.flush(ctx); err != nil {
			return err
		}
		return errReconnect
	}
	return nil
}

// applyItem takes an item of a stream to the batch.
func (ap *applier) applyItem(ctx context.Context, o *Output) error {
	e, original := &o.Event, o.Event.Data
	if e.Type == sse.TypeGap && (e.Topic == "" || ap.scope.address(e) != "") {
		ap.bases.gap(ap.scope.address(e))
	} else if e.Type == sse.TypeEnd {
		ap.bases.forget(ap.scope.address(e))
	}
	isBare, err := ap.merger.isBareChange(ctx, e)
	if err != nil {
		return err
	}
	if isBare { // its base stays, as the key's last whole value
		err := ap.route(ctx, e, original)
		ap.commits.batch.doubt(ap.scope.address(e), e.Key)
		return err
	}
	if err := ap.merger.resolve(ctx, o); err != nil {
		return err
	}
	if o.Kind != OutputItem {
		return ap.applyOne(ctx, o)
	}
	return ap.route(ctx, e, original)
}

// applyLoss reports a loss, and keeps later patches from building on it.
func (ap *applier) applyLoss(ctx context.Context, o *Output) error {
	e, topic := &o.Event, ap.scope.address(&o.Event)
	err := ap.commits.lose(ctx, e, o.Err)
	switch {
	case topic == "" && e.Topic != "", ap.source.mergesAll() && len(e.Key) > maxKey: // no key's value is affected
	case !ap.source.mergesAll():
		ap.bases.gap(topic)
	case e.Key != "":
		ap.bases.set(ap.bases.table(topic), e.Key, base{Outdated: true})
	case err == nil && ap.source.can.Poll == 0:
		// The next item of any key would pass for a whole value, which only a fresh connection brings.
		ap.position.advance("")
		return errReconnect
	}
	return err
}

// route takes an event to its topic, or acts on it if it is a control event.
func (ap *applier) route(ctx context.Context, e *sse.Event, original []byte) error {
	topic := ap.scope.address(e)
	if topic == "" && (e.Topic != "" || !e.Control()) {
		ap.scope.drop(droppedAddress, foreignTopic(e.Topic))
		return nil
	}
	if e.Control() {
		if err := ap.commits.flush(ctx); err != nil { // the events before it
			return err
		}
		return ap.control(ctx, topic, e)
	}
	return ap.commits.deliver(ctx, topic, e, original)
}

// control acts on a control event. It passes none on: subscribers get only the relay's own control events.
func (ap *applier) control(ctx context.Context, topic string, e *sse.Event) error {
	switch e.Type {
	case sse.TypeOpen:
		ap.position.continuity.Confirmed(e.ID)
		return nil
	case sse.TypeGap:
		var data struct {
			OldestID string `json:"oldest_id"`
		}
		// Another origin's gap may have other data, or none.
		_ = json.Unmarshal(e.Data, &data)
		h := ap.position.holeHere(gapOrigin)
		h.oldestID = data.OldestID
		return ap.reportResendable(ctx, topic, h)
	case sse.TypeEnd:
		if ap.scope.topic != "" || topic == "" {
			return errEnded
		}
		if err := ap.source.Sink.End(ctx, topic); err != nil {
			return fmt.Errorf("commit end: %w", err)
		}
		ap.gaps.losses.forget(topic)
		return nil
	}
	ap.scope.drop(droppedReserved, fmt.Errorf("the type %q is reserved", e.Type))
	return nil
}

// reportResendable reports a loss, and then applies the snapshots again that the origin has repeated just before it.
func (ap *applier) reportResendable(ctx context.Context, topic string, h hole) error {
	if err := ap.commits.reportLoss(ctx, topic, h); err != nil || !ap.source.expectsResent(h.reason) {
		return err
	}
	r := &ap.commits.resent
	messages := r.noteGap(topic, h.reason, ap.conn.arrived)
	if len(messages) == 0 || ap.repair.holdsPlace() { // a response has newer values
		return nil
	}
	defer ap.repair.yieldToResponse()()
	for _, outputs := range messages {
		outputs = slices.DeleteFunc(outputs, func(o Output) bool { return !r.gapped.has(ap.scope.address(&o.Event)) })
		for _, o := range outputs {
			if o.Kind == OutputSnapshot {
				r.renew(ap.scope.address(&o.Event))
			}
		}
		outputs = slices.DeleteFunc(outputs, func(o Output) bool { return !r.renewed[ap.scope.address(&o.Event)] })
		if err := ap.applyAsEcho(ctx, outputs); err != nil {
			return err
		}
	}
	return ap.commits.flush(ctx)
}

// applyAsEcho applies outputs that are no sign of the origin's life.
func (ap *applier) applyAsEcho(ctx context.Context, outputs []Output) error {
	m := &ap.conn.message
	defer func(isEcho, hasSnapshot bool) { m.isEcho, m.hasSnapshot = isEcho, hasSnapshot }(m.isEcho, m.hasSnapshot)
	m.isEcho = true
	return ap.apply(ctx, outputs)
}

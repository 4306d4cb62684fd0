package origin

import (
	"context"
	"errors"
	"fmt"

	"freshet/origin/sse"
)

// An Output is one effect of a message. Every message becomes a list of them, whatever its transport
// and mapping, and they take effect in order.
type Output struct {
	Kind   OutputKind
	Event  sse.Event
	Text   string
	Err    error
	Merge  bool // the item's data is a JSON merge patch for its key's value
	Always bool // the patch applies even if that value is older than a gap, or unknown
	Object bool // the item's data is known to be a valid JSON object
}

// An OutputKind says what an Output does, and which of its fields count.
type OutputKind int

// The kinds of outputs. An empty Event.Topic stands for the feed's Topic; in a gap or a loss, for all
// topics of the feed.
const (
	OutputItem      OutputKind = iota // Event is published. The type sse.TypeEnd ends its topic
	OutputSnapshot                    // the items of Event.Topic that follow in this message are its whole state
	OutputCursor                      // Text is the place to resume, once the outputs before it are committed
	OutputGap                         // the origin has lost events of Event.Topic
	OutputLost                        // data of Event.Topic cannot be published, because of Err: a gap
	OutputIgnored                     // something that is no data is dropped, because of Err
	OutputFail                        // Err is the provider's error
	OutputReconnect                   // the connection is replaced, with backoff
	OutputSend                        // Text is sent to the provider
)

var errReconnect = errors.New("a message asked for a new connection")

// receive takes one message from the transport to the batch. After an error the caller must
// reconnect.
func (p *pull) receive(ctx context.Context, m *sse.Event) error {
	clear(p.outputs)
	p.caller.session.Accepted()
	if observe := p.source.Observe; observe != nil && !m.Control() {
		observe(*m)
	}
	p.conn.message = messageState{isResumeEvent: m.ID != "" && m.ID == p.conn.resumedFrom}
	if p.source.EventTime != nil {
		p.conn.message.untimed = m.Data
	}
	p.outputs = p.withoutUnsubscribed(p.interpret(ctx, p.outputs[:0], m))
	p.conn.message.isTruncated = p.isTruncatedPoll()
	if err := p.checkID(ctx, m, p.outputs); err != nil {
		return err
	}
	if p.fetches.failure != nil {
		return p.applyFailedFetch(ctx, p.outputs)
	}
	outputs, fits := p.outputs, false
	defer func() { p.record(m, outputs) }()
	if p.conn.message.isInterpreted {
		vetted, isWhole, err := p.vetMessage(ctx, outputs)
		if err != nil {
			return err
		}
		outputs, fits = vetted, isWhole
	}
	p.out.commits.noteResentSnapshot(ctx, outputs)
	if err := p.apply(ctx, outputs); err != nil {
		return err
	}
	if err := p.publishWithheld(ctx); err != nil {
		return err
	}
	if p.bases.trim(); fits {
		p.interpreter.Commit()
	}
	return nil
}

// apply lets the outputs of one message take effect.
func (p *pull) apply(ctx context.Context, outputs []Output) error {
	var items, snapshots int
	var unusable error // why the last item was dropped
	for i := range outputs {
		switch o := &outputs[i]; p.scope.vet(o) {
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
	case p.source.can.Poll > 0:
		return p.applyPoll(ctx, outputs)
	case items > 0:
		p.scope.health.Mapped()
	case unusable != nil:
		p.scope.unmapped(p.conn.arrived, unusable)
	}
	p.conn.message.hasSnapshot = snapshots > 0
	if p.conn.message.hasSnapshot {
		defer p.out.repairer.noteSnapshots(outputs) // after any gap among them
	}
	if snapshots > 0 && p.source.hasWholeValues(outputs) {
		return p.applyKeyedSnapshot(ctx, outputs)
	} else if snapshots > 0 {
		return p.applySnapshot(ctx, outputs)
	}
	for i := range outputs {
		if err := p.applyOne(ctx, &outputs[i]); err != nil {
			return err
		}
	}
	return nil
}

func (p *pull) applyOne(ctx context.Context, o *Output) error {
	switch o.Kind {
	case OutputItem:
		if !o.Event.Control() {
			p.caller.session.Worked()
		}
		return p.applyItem(ctx, o)
	case OutputCursor:
		// Commit up to the first cursor at once. From then on, a failed commit can be asked for again.
		p.out.commits.follow(o.Text)
		if p.out.position.continuity.Cursor() == "" {
			return p.out.commits.flush(ctx)
		}
	case OutputGap:
		return p.applyItem(ctx, &Output{Event: sse.Event{Type: sse.TypeGap, Topic: o.Event.Topic}})
	case OutputLost:
		return p.applyLoss(ctx, o)
	case OutputIgnored:
		p.scope.drop(reasonOf(o.Err), o.Err)
	case OutputFail:
		p.scope.drop(droppedFailure, o.Err)
		if err := p.out.commits.flush(ctx); err != nil { // earlier events must not end the suspicion
			return err
		}
		if p.caller.session.Reported() || p.conn.reader.isWaiting {
			return o.Err
		}
		if p.scope.health.Suspect(o.Err) && p.source.mayWarn() {
			p.scope.log.Warn("feed reported an error", "error", p.source.Describe(o.Err))
		}
	case OutputSend:
		return p.conn.send(ctx, o.Text)
	case OutputReconnect:
		if err := p.out.commits.flush(ctx); err != nil {
			return err
		}
		return errReconnect
	}
	return nil
}

// applyPoll compares the items of a response with the topics' state. A response that says nothing
// certain about the state fails the poll, and changes nothing.
func (p *pull) applyPoll(ctx context.Context, outputs []Output) error {
	var items []sse.Event
	var unusable error
	for _, o := range outputs {
		switch {
		case o.Kind == OutputItem:
			items = append(items, o.Event)
		case o.Kind == OutputFail:
			p.scope.drop(droppedFailure, o.Err)
			return o.Err
		case o.Kind == OutputLost && (errors.Is(o.Err, ErrMessageLimit) || reasonOf(o.Err) == droppedTransform || o.Event.Topic == "" && p.scope.topic == ""):
			p.scope.drop(reasonOf(o.Err), o.Err)
			return o.Err
		case o.Kind == OutputIgnored && !errors.Is(o.Err, errSkipped), o.Kind == OutputLost && reasonOf(o.Err) == droppedUnmapped:
			unusable = o.Err
		}
	}
	failed := len(items) == 0 && unusable != nil // unlike an empty list
	if !failed {
		p.caller.session.Worked()
		p.explainTruncatedPoll(outputs)
	}
	var later []Output // what must follow the items
	changes, scope := p.source.Transform != nil || p.source.Updates != "", pollScope{whole: true}
	for i := range outputs {
		// A lost item's key is removed rather than left at an old value. Its gap comes last, or the other
		// items would make the state look complete.
		if o := &outputs[i]; failed && o.Kind == OutputLost {
			p.scope.drop(reasonOf(o.Err), o.Err)
		} else if o.Kind == OutputLost && !changes {
			later, scope.lossy = append(later, *o), true
		} else if o.Kind == OutputCursor || o.Kind == OutputReconnect || o.Event.Type == sse.TypeEnd {
			later = append(later, *o)
		} else if o.Kind != OutputItem {
			if err := p.applyOne(ctx, o); err != nil {
				return err
			}
		}
	}
	var err error
	switch {
	case failed:
		return fmt.Errorf("no item could be mapped: %w", unusable)
	case changes:
		err = p.reconcileOutputs(ctx, outputs)
	case p.source.Mapper != nil || len(items) > 0:
		err = p.reconcile(ctx, items, scope)
	}
	for i := 0; i < len(later) && err == nil; i++ {
		err = p.applyOne(ctx, &later[i])
	}
	return err
}

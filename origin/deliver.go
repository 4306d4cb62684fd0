package origin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"freshet/origin/internal/continuity"
	"freshet/origin/sse"
)

// errTopicEnded says that the only topic of a pull has ended here.
var errTopicEnded = errors.New("the topic has ended here")

// begin is called when a connection is made.
func (p *pull) begin(ctx context.Context, resumed bool) error {
	p.opener.everOpen = true
	p.beginOverlap(resumed)
	p.beginCommits()
	p.out.gaps.losses.beginConnection()
	if err := p.resumeRemovals(ctx); err != nil {
		return err
	}
	if err := p.checkOpening(ctx, resumed); err != nil {
		return err
	}
	p.awaitFirstResponse(ctx)
	p.noteAccepted()
	return nil
}

// route takes an event to its topic, or acts on it if it is a control event.
func (p *pull) route(ctx context.Context, e *sse.Event, original []byte) error {
	topic := p.scope.address(e)
	if topic == "" && (e.Topic != "" || !e.Control()) {
		p.scope.drop(droppedAddress, foreignTopic(e.Topic))
		return nil
	}
	if e.Control() {
		if err := p.flush(ctx); err != nil { // the events before it
			return err
		}
		return p.control(ctx, topic, e)
	}
	return p.deliver(ctx, topic, e, original)
}

// deliver adds an event to the batch. original is its data before any merging. After an error the caller must reconnect.
func (p *pull) deliver(ctx context.Context, topic string, e *sse.Event, original []byte) error {
	if loss := p.out.position.continuity.Event(); loss != continuity.None {
		if err := p.out.gaps.gap(ctx, topic, p.out.position.holeHere(gapReason(loss))); err != nil {
			return err
		}
		p.out.position.continuity.Reported()
	}
	p.conn.hasEvents = true
	isRepeat := p.isRepeat(topic, e)
	p.noteResentValue(topic, e, isRepeat)
	if isRepeat {
		p.source.Metrics.repeats.Inc()
		return nil
	}
	if err := p.noteIncrement(ctx, e); err != nil {
		return err
	}
	p.add(topic, *e)
	p.noteTime(original)
	return nil
}

// control acts on a control event. It passes none on: subscribers get only the relay's own control events.
func (p *pull) control(ctx context.Context, topic string, e *sse.Event) error {
	switch e.Type {
	case sse.TypeOpen:
		p.out.position.continuity.Confirmed(e.ID)
		return nil
	case sse.TypeGap:
		var data struct {
			OldestID string `json:"oldest_id"`
		}
		// Another origin's gap may have other data, or none.
		_ = json.Unmarshal(e.Data, &data)
		h := p.out.position.holeHere(gapOrigin)
		h.oldestID = data.OldestID
		return p.reportResendable(ctx, topic, h)
	case sse.TypeEnd:
		if p.scope.topic != "" || topic == "" {
			return errEnded
		}
		if err := p.source.Sink.End(ctx, topic); err != nil {
			return fmt.Errorf("commit end: %w", err)
		}
		p.out.gaps.losses.forget(topic)
		return nil
	}
	p.scope.drop(droppedReserved, fmt.Errorf("the type %q is reserved", e.Type))
	return nil
}

// follow moves the cursor to the newest id of the stream. If events before it are not committed yet, flush will do that.
// If the origin is repeating events, the cursor is already after them.
func (p *pull) follow(place string) {
	if !p.source.can.Resume || p.out.position.continuity.IsBehind() {
		return
	}
	if len(p.batch.groups) > 0 {
		p.batch.place = place
		return
	}
	if !p.isRepeating() && place != p.out.position.continuity.Cursor() {
		p.out.position.advance(place)
	}
}

package origin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"freshet/origin/internal/continuity"
	"freshet/origin/sse"
)

// errTopicEnded says that the only topic of a pull has ended here.
var errTopicEnded = errors.New("the topic has ended here")

// foreignTopic says why address refuses a topic.
func foreignTopic(topic string) error {
	if _, err := sse.ParseTopic(topic); err != nil && topic != "" {
		return fmt.Errorf("the event names the invalid topic %q: %w", topic, err)
	}
	return fmt.Errorf("the event names no valid topic below the feed's prefix: %q", topic)
}

// deliveryState is what a pull knows about the events that it has delivered. It belongs to the goroutine in run.
type deliveryState struct {
	newest   string // the id of the log's newest event when this pull last wrote to it
	passedID string // of the last message

	repeats *repeats
	overlap overlap
	lastID  string // of the newest event that had one, a repeat or not
	partial string // if a commit failed for some topics: the last id of its events. Repeats can come until then

	sample, previousSample sample // of this connection, and of the last one with events

	unread map[string]string // by topic, the id of the last commit since its state was read; nil = states are not read
	batch  batch             // events that are not committed yet
	resent resent

	// Buffers for the current message.
	mapped  []sse.Event
	dropped []Output
	outputs []Output
}

// begin is called when a connection is made.
func (p *pull) begin(ctx context.Context, resumed bool) error {
	p.opener.everOpen = true
	p.beginOverlap(resumed)
	p.beginCommits()
	p.losses.beginConnection()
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

// resumeEarlier is called if an earlier pull brought events.
func (p *pull) resumeEarlier() { p.begun, p.inherited = true, true }

// route takes an event to its topic, or acts on it if it is a control event.
func (p *pull) route(ctx context.Context, e *sse.Event, original []byte) error {
	topic := p.address(e)
	if topic == "" && (e.Topic != "" || !e.Control()) {
		p.drop(droppedAddress, foreignTopic(e.Topic))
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
	if loss := p.continuity.Event(); loss != continuity.None {
		if err := p.gap(ctx, topic, p.holeHere(gapReason(loss))); err != nil {
			return err
		}
		p.continuity.Reported()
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

// address returns the event's topic, or "" if the event names none, or one that does not belong to the feed.
func (p *pull) address(e *sse.Event) string {
	if p.topic != "" {
		return p.topic
	}
	below := func(prefix string) bool { return strings.HasPrefix(e.Topic, prefix) }
	if e.Topic == "" || !slices.ContainsFunc(p.source.prefixes, below) && !slices.Contains(p.source.names, e.Topic) {
		return ""
	}
	topic, _ := sse.ParseTopic(e.Topic) // "" if it is invalid
	return topic
}

// control acts on a control event. It passes none on: subscribers get only the relay's own control events.
func (p *pull) control(ctx context.Context, topic string, e *sse.Event) error {
	switch e.Type {
	case sse.TypeOpen:
		p.continuity.Confirmed(e.ID)
		return nil
	case sse.TypeGap:
		var data struct {
			OldestID string `json:"oldest_id"`
		}
		// Another origin's gap may have other data, or none.
		_ = json.Unmarshal(e.Data, &data)
		h := p.holeHere(gapOrigin)
		h.oldestID = data.OldestID
		return p.reportResendable(ctx, topic, h)
	case sse.TypeEnd:
		if p.topic != "" || topic == "" {
			return errEnded
		}
		if err := p.source.Sink.End(ctx, topic); err != nil {
			return fmt.Errorf("commit end: %w", err)
		}
		p.losses.forget(topic)
		return nil
	}
	p.drop(droppedReserved, fmt.Errorf("the type %q is reserved", e.Type))
	return nil
}

// follow moves the cursor to the newest id of the stream. If events before it are not committed yet, flush will do that.
// If the origin is repeating events, the cursor is already after them.
func (p *pull) follow(place string) {
	if !p.source.can.Resume || p.continuity.IsBehind() {
		return
	}
	if len(p.batch.groups) > 0 {
		p.batch.place = place
		return
	}
	if !p.isRepeating() && place != p.continuity.Cursor() {
		p.advance(place)
	}
}

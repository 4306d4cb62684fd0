package origin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"freshet/origin/internal/continuity"
	"freshet/origin/internal/queue"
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
	everOpen bool
	newest   string // the id of the log's newest event when this pull last wrote to it

	// After a reconnect, the origin may repeat events.
	repeats  *repeats
	resuming bool   // repeats can still come
	overlap  bool   // some have come
	lastID   string // of the newest event that had one, a repeat or not
	partial  string // if a commit failed for some topics: the last id of its events. Repeats can come until then
	replaced bool   // the log has replaced an id of this connection

	// A new pull does not remember which events the origin is repeating; see isEcho.
	echoUntil time.Time // zero = it does
	inEcho    bool      // the current message is one

	inResumeEvent bool // the current message has the id after which the connection has resumed

	passedID    string               // of the last message
	passedType  string               // of the last message that was read
	hasMessages bool                 // this connection has brought any
	waited      time.Duration        // for the messages that are being read, until one of them has had an id
	stored      map[string]storedLog // by topic; see mayBeStored

	sample, previousSample sample // of this connection, and of the last one with events

	unread map[string]string // by topic, the id of the last commit since its state was read; nil = states are not read
	batch  batch             // events that are not committed yet

	// Of the connection.
	reader     reader
	queue      *queue.Queue[read]
	disconnect context.CancelCauseFunc
	openedAt   time.Time
	arrived    time.Time // when the current message did
	hasEvents  bool
	resent     resent

	// Buffers for the current message.
	mapped  []sse.Event
	dropped []Output
	outputs []Output
	untimed []byte // its data, until noteTime has read that
}

// begin is called when a connection is made.
func (p *pull) begin(ctx context.Context, resumed bool) error {
	p.everOpen = true
	p.resuming, p.overlap, p.replaced = true, false, false
	p.batch, p.stored = batch{}, nil
	p.arrived, p.hasEvents, p.resent = p.openedAt, false, resent{}
	p.repeats.begin()
	p.echoUntil, p.inEcho = time.Time{}, false
	if resumed && p.repeats.count == 0 {
		p.echoUntil = time.Now().Add(echoTime)
	}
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
func (p *pull) resumeEarlier() { p.losses.begun, p.losses.inherited = true, true }

// deliver adds an event to the batch. original is its data before any merging. After an error the caller must reconnect.
func (p *pull) deliver(ctx context.Context, e *sse.Event, original []byte) error {
	metrics := p.source.Metrics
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
	if loss := p.continuity.Event(); loss != continuity.None {
		if err := p.gap(ctx, topic, p.holeHere(gapReason(loss))); err != nil {
			return err
		}
		p.continuity.Reported()
	}
	p.lastID = cmp.Or(e.ID, p.lastID)
	p.hasEvents = true
	isRepeat := p.isRepeat(topic, e)
	p.noteResentValue(topic, e, isRepeat)
	if isRepeat {
		metrics.repeats.Inc()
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
		return p.reportLoss(ctx, topic, h)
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
	if (!p.resuming || !p.overlap) && place != p.continuity.Cursor() {
		p.advance(place)
	}
}

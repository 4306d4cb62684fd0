package origin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"freshet/origin/sse"
)

// A Mapper turns a provider's messages into events; see package mapping. Its methods may be called
// concurrently.
type Mapper interface {
	// Map appends the events of a message to dst, and calls drop for each item that yields none.
	// They may share the message's data. An error is about the whole message; if it wraps
	// ErrMessageLimit, the feed's topics get a gap.
	Map(dst []sse.Event, message sse.Event, drop func(why error)) ([]sse.Event, error)
	// Type returns the type that the mapping gives all events of a message, even one without items.
	// It is "" if the mapping sets none, or takes it from the item.
	Type(message sse.Event) string
	// Topics returns the constant topics of the events, and the fixed prefixes of the other ones.
	// Both are empty if events keep the topic of their message.
	Topics() (names, prefixes []string)
	// Produces reports whether Map could have made an event of a topic's state. A poll removes no
	// other keys.
	Produces(topic string, e sse.Event) bool
}

// ErrMessageLimit says that a message is too large, too deeply nested, or has too many items.
var ErrMessageLimit = errors.New("message exceeds a limit")

// A ProviderError is a message that Source.Fail has recognised.
type ProviderError struct{ Err error }

func (e *ProviderError) Error() string { return "the provider reported an error: " + e.Err.Error() }

func (s *Source) failure(message []byte) error {
	if s.Fail != nil {
		if err := s.Fail(message); err != nil {
			return &ProviderError{err}
		}
	}
	return nil
}

// receive takes one message from the transport to the batch. After an error the caller must
// reconnect.
func (p *pull) receive(ctx context.Context, m *sse.Event) error {
	s := p.source
	switch {
	case m.Type == typeOversize:
		setting, bytes := s.messageLimit()
		return p.lose(ctx, p.topic, fmt.Errorf("%w: it is larger than %s (%d bytes)", ErrMessageLimit, setting, bytes))
	case m.Type == typeMalformed:
		err := errors.New("the message is not JSON")
		p.drop(droppedUnmapped, err)
		p.health.unmapped(err)
		return nil
	case m.Control():
		return p.deliver(ctx, m)
	}
	if err := s.failure(m.Data); err != nil {
		p.drop(droppedFailure, err)
		if s.can.Poll > 0 {
			return err
		}
		if err := p.flush(ctx); err != nil { // earlier events must not end the suspicion
			return err
		}
		p.health.suspect(err)
		return nil
	}
	if (m.Type != "" || s.Mapper == nil) && p.skips(*m) {
		return nil
	}

	events, err := p.mapMessage(m)
	for i := range events {
		events[i].RepairUTF8()
	}
	if len(events) > 0 {
		p.health.mapped()
	}
	switch {
	case errors.Is(err, ErrMessageLimit):
		return p.lose(ctx, p.topic, err)
	case err != nil && s.can.Poll > 0:
		return err
	case err != nil:
		p.health.unmapped(err)
		return nil
	case s.can.Poll > 0:
		return p.reconcile(ctx, events)
	case s.Snapshot != "":
		if topics := p.snapshotTopics(m, events); len(topics) > 0 {
			return p.deliverSnapshot(ctx, topics, events)
		}
	}
	return p.deliverAll(ctx, events)
}

// mapMessage returns the events of a message. They are valid until the next call.
func (p *pull) mapMessage(m *sse.Event) (events []sse.Event, err error) {
	s := p.source
	clear(p.mapped)
	if s.Mapper == nil {
		p.mapped = append(p.mapped[:0], *m)
		return p.mapped, nil
	}
	var dropped error
	p.mapped, err = s.Mapper.Map(p.mapped[:0], *m, func(why error) {
		dropped = why
		p.drop(droppedUnmapped, why)
	})
	switch {
	case errors.Is(err, ErrMessageLimit):
		return nil, err
	case err != nil:
		p.drop(droppedUnmapped, err)
		return nil, err
	case len(p.mapped) == 0 && dropped != nil: // unlike an empty list, this says nothing about the state
		return nil, fmt.Errorf("no item could be mapped: %w", dropped)
	case len(p.mapped) == 0 && s.Snapshot != "" && typeOf(*m) == s.Snapshot:
		p.mapped = p.emptySnapshot(*m)
	case len(p.mapped) == 0 && s.Snapshot != "" && s.Mapper.Type(*m) == s.Snapshot:
		p.mapped = p.emptySnapshot(sse.Event{Type: s.Snapshot})
	}
	if m.ID != "" && s.can.Resume {
		for i := range p.mapped {
			p.mapped[i].ID = itemID(m.ID, i)
		}
	}
	if len(s.Skip) > 0 {
		p.mapped = slices.DeleteFunc(p.mapped, p.skips)
	}
	return p.mapped, nil
}

// itemID identifies one event of a message, so that a repeat is recognised here and at the topic's
// owner. The leading space makes it unusable in a header (sse.UsableID), so subscribers get the
// event's position instead.
func itemID(messageID string, n int) string { return " " + messageID + "#" + strconv.Itoa(n) }

func (p *pull) deliverAll(ctx context.Context, events []sse.Event) error {
	for i := range events {
		e := &events[i]
		err := p.checkSize(e)
		if err == nil {
			err = p.deliver(ctx, e)
		} else if topic := p.address(e); topic != "" {
			err = p.lose(ctx, topic, err)
		} else {
			continue
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkSize bounds a mapped event. The transport has bounded the others.
func (p *pull) checkSize(e *sse.Event) error {
	if size := len(e.Type) + len(e.Key) + len(e.Data); p.source.Mapper != nil && size > p.source.MaxEvent {
		return fmt.Errorf("an item of %d bytes is larger than max_event (%d bytes)", size, p.source.MaxEvent)
	}
	return nil
}

// skips drops an event whose type is in Source.Skip.
func (p *pull) skips(e sse.Event) bool {
	if !slices.Contains(p.source.Skip, typeOf(e)) {
		return false
	}
	p.drop(droppedSkipped, fmt.Errorf("skip lists the type %q", typeOf(e)))
	return true
}

// typeOf returns the type that a browser sees.
func typeOf(e sse.Event) string {
	if e.Type == "" {
		return "message"
	}
	return e.Type
}

// drop counts something that does not become an event.
func (p *pull) drop(reason dropReason, why error) {
	p.source.Metrics.dropped[reason].Inc()
	if p.source.Dropped != nil {
		p.source.Dropped(why)
	}
	if reason == droppedUnmapped && !p.explained {
		p.explained = true
		p.log.Log(context.Background(), p.level, "item dropped; further ones are only counted", "error", p.source.describe(why))
	}
}

// lose drops something that exceeds a limit, and reports a gap in the topic; "" = in all topics.
func (p *pull) lose(ctx context.Context, topic string, why error) error {
	p.drop(droppedLarge, why)
	if p.source.can.Poll > 0 {
		return why
	}
	if err := p.flush(ctx); err != nil { // the events before it
		return err
	}
	p.log.Warn("event skipped", "error", p.source.describe(why))
	p.served = true
	return p.gap(ctx, topic, hole{p.cursor, "", gapLarge})
}

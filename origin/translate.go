package origin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"freshet/origin/internal/jsonseq"
	"freshet/origin/sse"
)

// A Mapper turns a provider's messages into events; see package mapping. Its methods may be called
// concurrently.
type Mapper interface {
	// Map appends the events of a message to dst; they may share its data. It calls drop for each item
	// that yields none, with a *LostError if the item was data. An error is about the whole message;
	// if it wraps ErrMessageLimit, the feed's topics get a gap.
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

// A translator turns a message into outputs.
type translator struct {
	source   *Source
	scope    *scope
	conn     *connState
	caller   *caller
	keys     *plannedKeys
	bases    *bases
	position *position
	dedup    *deduplicator
	commits  *committer
	merger   *merger
	waiter   *waiter

	interpreter Interpreter
	ownCursor   bool // the program says where to resume, and the origin's ids do not
	fetches     fetches
	mapped      []sse.Event // a buffer for the current message
	dropped     []Output    // likewise
}

// interpret appends what a message means to dst. It changes no topic.
func (tr *translator) interpret(ctx context.Context, dst []Output, m *sse.Event) []Output {
	s := tr.source
	switch {
	case !m.Control():
		dst = tr.interpretData(ctx, dst, *m)
	case m.Type == typeCheckpoint:
		return append(dst, Output{Kind: OutputCursor, Text: string(m.Data)})
	case m.Type == typeOversize:
		setting, bytes := s.messageLimit()
		dst = append(dst, lost(m.Topic, fmt.Errorf("%w: it is larger than %s (%d bytes)", ErrMessageLimit, setting, bytes)))
	case m.Type == typeLost:
		dst = append(dst, lost(m.Topic, errors.New(string(m.Data))))
	case m.Type == typeIgnored:
		dst = append(dst, Output{Kind: OutputIgnored, Err: errors.New(string(m.Data))})
	default:
		dst = append(dst, Output{Event: *m})
	}
	if m.ID != "" && s.can.Resume && !s.can.Checkpoints && !tr.ownCursor {
		dst = append(dst, Output{Kind: OutputCursor, Text: m.ID})
	}
	return dst
}

// interpretData applies Fail, Skip, and the Transform or the Mapper and Snapshot.
func (tr *translator) interpretData(ctx context.Context, dst []Output, m sse.Event) []Output {
	s := tr.source
	if s.maps() {
		m.Data = bytes.TrimPrefix(m.Data, []byte("\ufeff"))
	}
	if err := s.failure(m.Data); err != nil {
		dst = append(dst, Output{Kind: OutputFail, Err: err})
		if s.can.Poll > 0 {
			return dst
		}
		rest := s.withoutFailures(m.Data)
		if rest == nil || typeOf(m) == s.Snapshot {
			return tr.appendCasualties(dst, m, err)
		}
		m.Data = rest
	}
	if (m.Type != "" || !s.maps()) && s.skips(m) {
		return append(dst, skipped(m))
	}
	if s.Transform != nil {
		all := tr.transform(ctx, dst, m)
		if len(all) == len(dst) {
			s.Metrics.empty.Inc()
		}
		return all
	}
	clear(tr.mapped)
	if tr.mapped = tr.mapped[:0]; s.Mapper == nil {
		tr.mapped = append(tr.mapped, m)
	} else {
		dst = tr.mapMessage(dst, m)
	}
	var begun map[string]bool // the topics whose snapshot has begun
	for _, e := range tr.mapped {
		if s.skips(e) {
			dst = append(dst, skipped(e))
			continue
		}
		// The type may be the message's own or the one that the mapping gives.
		if s.Snapshot != "" && (m.Type == s.Snapshot || typeOf(e) == s.Snapshot) && !begun[tr.scope.address(&e)] {
			if begun == nil {
				begun = map[string]bool{}
			}
			begun[tr.scope.address(&e)] = true
			dst = append(dst, Output{Kind: OutputSnapshot, Event: sse.Event{Topic: e.Topic}})
		}
		if s.Updates != "" && s.Mapper != nil && e.Data == nil { // see emptySnapshot
			continue
		}
		dst = append(dst, Output{Event: e, Merge: s.mergesAll() && e.Key != "" && !e.Remove && (begun == nil || !begun[tr.scope.address(&e)])})
	}
	// After the items, so that a snapshot does not hide the gap.
	dst, tr.dropped = append(dst, tr.dropped...), tr.dropped[:0]
	return dst
}

// mapMessage puts the events of a message into tr.mapped, and what yields none into tr.dropped.
func (tr *translator) mapMessage(dst []Output, m sse.Event) []Output {
	s := tr.source
	var err error
	tr.mapped, err = s.Mapper.Map(tr.mapped, m, func(why error) { tr.dropped = appendDropped(tr.dropped, why) })
	switch {
	case err != nil:
		tr.mapped, tr.dropped = tr.mapped[:0], tr.dropped[:0]
		if errors.Is(err, ErrMessageLimit) || isBrokenJSON(m.Data) {
			return append(dst, lost(m.Topic, err))
		}
		return append(dst, Output{Kind: OutputIgnored, Err: err})
	case len(tr.mapped) > 0 || len(tr.dropped) > 0 || s.Snapshot == "":
	case typeOf(m) == s.Snapshot:
		tr.mapped = tr.emptySnapshot(m.Type)
	case s.Mapper.Type(m) == s.Snapshot:
		tr.mapped = tr.emptySnapshot(s.Snapshot)
	}
	if m.ID != "" && s.can.Resume {
		for i := range tr.mapped {
			tr.mapped[i].ID = itemID(m.ID, i)
		}
	}
	return dst
}

// appendDropped appends the outputs for an item that a Mapper has dropped.
func appendDropped(dst []Output, why error) []Output {
	loss, ok := errors.AsType[*LostError](why)
	if !ok || len(loss.Topics) == 0 {
		return append(dst, Output{Kind: OutputIgnored, Err: why})
	}
	for _, topic := range loss.Topics {
		dst = append(dst, lost(topic, why))
	}
	return dst
}

// withoutFailures returns an array of objects without those that are the provider's errors. It
// returns nil for any other message, and if nothing is left.
func (s *Source) withoutFailures(message []byte) []byte {
	if !json.Valid(message) {
		return s.valuesWithoutFailures(message)
	}
	var elements []json.RawMessage
	if json.Unmarshal(message, &elements) != nil {
		return nil
	}
	var kept [][]byte
	for _, element := range elements {
		if element[0] != '{' { // the array may be a row, whose positions count
			return nil
		}
		if s.Fail(element) == nil {
			kept = append(kept, element)
		}
	}
	if len(kept) == 0 || len(kept) == len(elements) {
		return nil
	}
	return slices.Concat([]byte("["), bytes.Join(kept, []byte(",")), []byte("]"))
}

// valuesWithoutFailures is withoutFailures for a message of several JSON values.
func (s *Source) valuesWithoutFailures(message []byte) []byte {
	var kept [][]byte
	valid, failed := true, false
	add := func(value []byte) {
		if valid = valid && json.Valid(value); valid && s.Fail(value) != nil {
			value, failed = s.withoutFailures(value), true
		}
		if value != nil {
			kept = append(kept, value)
		}
	}
	splitter := jsonseq.Splitter{Max: len(message)}
	splitter.Write(message, add)
	if splitter.End(add); !valid || !failed || kept == nil {
		return nil
	}
	return bytes.Join(kept, []byte("\n"))
}

// appendCasualties reports the items that an error takes with it. A single item is the error itself.
func (tr *translator) appendCasualties(dst []Output, m sse.Event, failure error) []Output {
	if tr.source.Mapper == nil {
		return dst
	}
	several := false
	events, _ := tr.source.Mapper.Map(nil, m, func(error) { several = true }) // after an error there are none
	if several || slices.ContainsFunc(events, func(e sse.Event) bool { return !bytes.Equal(e.Data, events[0].Data) }) {
		for _, e := range events {
			dst = append(dst, lost(e.Topic, fmt.Errorf("an item came in one message with an error: %w", failure)))
		}
	}
	return dst
}

// itemID identifies one event of a message, so that a repeat is recognised here and at the topic's
// owner. The leading space makes it unusable in a header (sse.UsableID), so subscribers get the
// event's position instead.
func itemID(messageID string, n int) string { return " " + messageID + "#" + strconv.Itoa(n) }

func (s *Source) skips(e sse.Event) bool { return slices.Contains(s.Skip, typeOf(e)) }

func skipped(e sse.Event) Output {
	return Output{Kind: OutputIgnored, Err: fmt.Errorf("%w %q", errSkipped, typeOf(e))}
}

// typeOf returns the type that a browser sees.
func typeOf(e sse.Event) string {
	if e.Type == "" {
		return "message"
	}
	return e.Type
}

// noItems is the data of an empty snapshot.
const noItems = "[]"

// emptySnapshot returns events for a snapshot without items, which must still clear the state. With
// Updates they have no data, and are not published.
func (tr *translator) emptySnapshot(kind string) (events []sse.Event) {
	var data []byte
	if tr.source.Updates == "" {
		data = []byte(noItems)
	}
	for _, topic := range tr.scope.constantTopics() {
		events = append(events, sse.Event{Topic: topic, Type: kind, Data: data})
	}
	return events
}

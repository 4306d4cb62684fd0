package origin

import (
	"context"
	"maps"
	"slices"

	"freshet/origin/sse"
)

// snapshotTopics returns the topics for which a message is a snapshot, each with the index of the
// event that begins it. The type may be the message's own or the one that the mapping gives.
func (p *pull) snapshotTopics(m *sse.Event, events []sse.Event) (first map[string]int) {
	for i := range events {
		if m.Type != p.source.Snapshot && typeOf(events[i]) != p.source.Snapshot {
			continue
		}
		topic := p.address(&events[i])
		if _, begun := first[topic]; begun || topic == "" {
			continue
		}
		if first == nil {
			first = map[string]int{}
		}
		first[topic] = i
	}
	return first
}

// emptySnapshot returns events for a snapshot without items, which must still clear the state.
func (p *pull) emptySnapshot(m sse.Event) (events []sse.Event) {
	for _, topic := range p.constantTopics() {
		events = append(events, sse.Event{Topic: topic, Type: m.Type, Data: []byte("[]")})
	}
	return events
}

// deliverSnapshot commits a message that replaces the state of some topics. Live subscribers then
// get a removal for each key that it has displaced. Those keys are found by reading the state
// before and after, because the topic's owner may drop the snapshot as a repeat.
func (p *pull) deliverSnapshot(ctx context.Context, first map[string]int, events []sse.Event) error {
	if err := p.flush(ctx); err != nil {
		return err
	}
	topics := slices.Sorted(maps.Keys(first))
	before, err := p.states(ctx, topics)
	if err != nil {
		return err
	}
	listed := map[string]map[uint64]bool{} // a key that only topics.keys displaces is not removed
	for i := range events {
		topic := p.address(&events[i])
		if listed[topic] == nil {
			listed[topic] = map[uint64]bool{}
		}
		listed[topic][hashKey(events[i].Key)] = true
	}
	for i, topic := range topics {
		p.oweRemovals(topic, before[i], listed[topic])
	}
	if err := p.saveOwed(ctx); err != nil {
		return err
	}
	for i := range events {
		topic := p.address(&events[i])
		at, ok := first[topic]
		begins := ok && at == i
		if begins && p.batch.has(topic) {
			if err := p.flush(ctx); err != nil {
				return err
			}
		}
		if err := p.deliverAll(ctx, events[i:i+1]); err != nil {
			return err
		}
		if begins {
			p.batch.restate(topic, Restatement{Snapshot: true})
		}
	}
	if err := p.flush(ctx); err != nil {
		return err
	}
	if err := p.removeOwed(ctx, topics, before); err != nil {
		return err
	}
	for _, topic := range topics {
		p.setOwed(topic, nil) // if keys are left, the snapshot was a repeat
	}
	return p.saveOwed(ctx)
}

package origin

import (
	"context"
	"maps"
	"slices"

	"freshet/origin/sse"
)

// noItems is the data of an empty snapshot.
const noItems = "[]"

// emptySnapshot returns events for a snapshot without items, which must still clear the state. With
// Updates they have no data, and are not published.
func (p *pull) emptySnapshot(kind string) (events []sse.Event) {
	var data []byte
	if p.source.Updates == "" {
		data = []byte(noItems)
	}
	for _, topic := range p.scope.constantTopics() {
		events = append(events, sse.Event{Topic: topic, Type: kind, Data: data})
	}
	return events
}

// applySnapshot commits a message that replaces the state of some topics. Live subscribers then
// get a removal for each key that it has displaced. Those keys are found by reading the state
// before and after, because the topic's owner may drop the snapshot as a repeat.
func (p *pull) applySnapshot(ctx context.Context, outputs []Output) error {
	if err := p.out.commits.flush(ctx); err != nil {
		return err
	}
	outputs, shared, err := p.applySharedPart(ctx, outputs)
	if err != nil {
		return err
	}
	listed := map[string]map[uint64]bool{} // a key that only topics.keys displaces is not removed
	for i := range outputs {
		switch o := &outputs[i]; {
		case o.Kind == OutputSnapshot && p.scope.address(&o.Event) != "":
			listed[p.scope.address(&o.Event)] = map[uint64]bool{}
		case o.Kind == OutputItem && listed[p.scope.address(&o.Event)] != nil:
			listed[p.scope.address(&o.Event)][hashKey(o.Event.Key)] = true
		}
	}
	topics := slices.Sorted(maps.Keys(listed))
	before, err := p.out.store.states(ctx, topics)
	if err != nil {
		return err
	}
	var displaced []string // the topics that lose another feed's keys
	for i, topic := range topics {
		if slices.Contains(shared, topic) && p.out.ownership.hasForeignKeys(topic, before[i]) {
			displaced = append(displaced, topic)
		}
		p.oweRemovals(topic, before[i], listed[topic])
	}
	if err := p.saveOwed(ctx); err != nil {
		return err
	}
	begins := map[string]bool{} // the topics whose next item begins the snapshot
	var later []Output          // a snapshot must not hide a loss, and a cursor must not pass its removals
	for i := range outputs {
		o := &outputs[i]
		topic := p.scope.address(&o.Event)
		switch o.Kind {
		case OutputSnapshot:
			if begins[topic] = true; p.out.commits.batch.has(topic) {
				err = p.out.commits.flush(ctx)
			}
		case OutputLost, OutputCursor, OutputReconnect:
			later = append(later, *o)
		default:
			if err = p.applyOne(ctx, o); o.Kind == OutputItem && begins[topic] {
				p.out.commits.batch.restate(topic, Restatement{Snapshot: true})
				delete(begins, topic)
			}
		}
		if err != nil {
			return err
		}
	}
	if err := p.out.commits.flush(ctx); err != nil {
		return err
	}
	if err := p.removeOwed(ctx, topics, before); err != nil {
		return err
	}
	for _, topic := range topics {
		p.setOwed(topic, nil) // if keys are left, the snapshot was a repeat
	}
	if err := p.out.gaps.gapIn(ctx, displaced, p.out.position.holeHere(gapRefused)); err != nil {
		return err
	}
	err = p.saveOwed(ctx)
	for i := 0; i < len(later) && err == nil; i++ {
		err = p.applyOne(ctx, &later[i])
	}
	return err
}

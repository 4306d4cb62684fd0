package origin

import (
	"context"
	"maps"
	"slices"
)

// applySnapshot commits a message that replaces the state of some topics. Live subscribers then
// get a removal for each key that it has displaced. Those keys are found by reading the state
// before and after, because the topic's owner may drop the snapshot as a repeat.
func (ap *applier) applySnapshot(ctx context.Context, outputs []Output) error {
	if err := ap.commits.flush(ctx); err != nil {
		return err
	}
	outputs, shared, err := ap.applySharedPart(ctx, outputs)
	if err != nil {
		return err
	}
	listed := map[string]map[uint64]bool{} // a key that only topics.keys displaces is not removed
	for i := range outputs {
		switch o := &outputs[i]; {
		case o.Kind == OutputSnapshot && ap.scope.address(&o.Event) != "":
			listed[ap.scope.address(&o.Event)] = map[uint64]bool{}
		case o.Kind == OutputItem && listed[ap.scope.address(&o.Event)] != nil:
			listed[ap.scope.address(&o.Event)][hashKey(o.Event.Key)] = true
		}
	}
	topics := slices.Sorted(maps.Keys(listed))
	before, err := ap.store.states(ctx, topics)
	if err != nil {
		return err
	}
	var displaced []string // the topics that lose another feed's keys
	for i, topic := range topics {
		if slices.Contains(shared, topic) && ap.ownership.hasForeignKeys(topic, before[i]) {
			displaced = append(displaced, topic)
		}
		ap.remover.oweRemovals(topic, before[i], listed[topic])
	}
	if err := ap.remover.saveOwed(ctx); err != nil {
		return err
	}
	begins := map[string]bool{} // the topics whose next item begins the snapshot
	var later []Output          // a snapshot must not hide a loss, and a cursor must not pass its removals
	for i := range outputs {
		o := &outputs[i]
		topic := ap.scope.address(&o.Event)
		switch o.Kind {
		case OutputSnapshot:
			if begins[topic] = true; ap.commits.batch.has(topic) {
				err = ap.commits.flush(ctx)
			}
		case OutputLost, OutputCursor, OutputReconnect:
			later = append(later, *o)
		default:
			if err = ap.applyOne(ctx, o); o.Kind == OutputItem && begins[topic] {
				ap.commits.batch.restate(topic, Restatement{Snapshot: true})
				delete(begins, topic)
			}
		}
		if err != nil {
			return err
		}
	}
	if err := ap.commits.flush(ctx); err != nil {
		return err
	}
	if err := ap.remover.removeOwed(ctx, topics, before); err != nil {
		return err
	}
	for _, topic := range topics {
		ap.remover.setOwed(topic, nil) // if keys are left, the snapshot was a repeat
	}
	if err := ap.gaps.gapIn(ctx, displaced, ap.position.holeHere(gapRefused)); err != nil {
		return err
	}
	err = ap.remover.saveOwed(ctx)
	for i := 0; i < len(later) && err == nil; i++ {
		err = ap.applyOne(ctx, &later[i])
	}
	return err
}

// applySharedPart applies the snapshots of shared topics key by key, since they must not replace the
// state. It returns the message's other outputs, and the shared topics whose items lack keys.
func (ap *applier) applySharedPart(ctx context.Context, outputs []Output) (rest []Output, unkeyed []string, err error) {
	byKey := map[string]bool{}
	for i := range outputs {
		o := &outputs[i]
		topic := ap.scope.address(&o.Event)
		switch {
		case o.Kind == OutputSnapshot && topic != "" && ap.merger.noteSharing(ctx, topic):
			byKey[topic] = true
		case o.Kind == OutputItem && byKey[topic] && o.Event.Key == "" && string(o.Event.Data) != noItems:
			delete(byKey, topic)
			unkeyed = append(unkeyed, topic)
		}
	}
	if len(byKey) == 0 {
		return outputs, unkeyed, nil
	}
	var part []Output
	for _, o := range outputs {
		if (o.Kind == OutputSnapshot || o.Kind == OutputItem) && byKey[ap.scope.address(&o.Event)] {
			part = append(part, o)
		} else {
			rest = append(rest, o)
		}
	}
	return rest, unkeyed, ap.applyKeyedSnapshot(ctx, part)
}

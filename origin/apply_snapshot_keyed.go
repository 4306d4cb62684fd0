package origin

import (
	"context"
	"maps"
	"slices"
)

// hasWholeValues reports whether a snapshot only restates keys, so that the state goes on keeping the
// newest event of each. An item without a key would be lost from such a state.
func (s *Source) hasWholeValues(outputs []Output) bool {
	unkeyed := func(o Output) bool { return o.Kind == OutputItem && o.Event.Key == "" }
	return s.Transform != nil || s.Updates != "" && !slices.ContainsFunc(outputs, unkeyed)
}

// listings returns a listing for each topic of a message's snapshots.
func (ap *applier) listings(outputs []Output) map[string]*listing {
	listings := map[string]*listing{}
	for i := range outputs {
		o := &outputs[i]
		switch topic := ap.scope.address(&o.Event); {
		case o.Kind == OutputSnapshot && topic != "":
			listings[topic] = &listing{keys: map[uint64]bool{}}
		case o.Kind == OutputItem && !o.Event.Control() && listings[topic] != nil:
			listings[topic].keys[hashKey(o.Event.Key)] = true
			listings[topic].items++
			if !o.Event.Remove { // a removal counts once it is committed
				ap.ownership.claim(topic, &o.Event)
			}
		}
	}
	return listings
}

// applyKeyedSnapshot commits a message's items, and then removes the other keys of their topics. Those
// are written ahead, as in applySnapshot.
func (ap *applier) applyKeyedSnapshot(ctx context.Context, outputs []Output) error {
	if err := ap.commits.flush(ctx); err != nil {
		return err
	}
	listings := ap.listings(outputs)
	topics := slices.Sorted(maps.Keys(listings))
	before, err := ap.store.states(ctx, topics)
	if err != nil {
		return err
	}
	for i, topic := range topics {
		l := listings[topic]
		l.shared = ap.scope.shares(ctx, topic)
		if l.shared {
			if _, err := ap.ownership.markUnknown(ctx, topic, before[i]); err != nil {
				return err
			}
			before[i] = ap.remover.ownPart(topic, before[i])
		}
		l.before, l.owed = before[i].values(), ap.remover.owed[topic]
		ap.remover.oweRemovals(topic, before[i], l.keys)
		if before[i].Partial && l.items <= before[i].MaxKeys {
			// Subscribers may hold keys that the state has lost, and will get no removal for those.
			if err := ap.gaps.gap(ctx, topic, ap.position.holeHere(gapRestart)); err != nil {
				return err
			}
		}
	}
	if err := ap.remover.saveOwed(ctx); err != nil {
		return err
	}
	later, err := ap.commitListed(ctx, outputs, listings)
	if err == nil {
		err = ap.remover.removeUnlisted(ctx, listings)
	}
	for i := 0; i < len(later) && err == nil; i++ {
		err = ap.applyOne(ctx, &later[i])
	}
	return err
}

// commitListed commits a snapshot's items. It returns the outputs that must follow the removals: a
// snapshot must not hide a loss, and a cursor must not pass its removals.
func (ap *applier) commitListed(ctx context.Context, outputs []Output, listings map[string]*listing) (later []Output, err error) {
	begun := false
	for i := range outputs {
		o := &outputs[i]
		isData := o.Kind == OutputItem && !o.Event.Control()
		if begun = begun || isData; !isData && (begun || o.Kind != OutputGap) {
			later = append(later, *o)
			continue
		}
		if err := ap.applyOne(ctx, o); err != nil {
			return nil, err
		}
		if l := listings[ap.scope.address(&o.Event)]; l != nil && isData {
			l.withheld = l.withheld || o.Kind != OutputItem
			if _, held := l.before[o.Event.Key]; held && l.witness == "" && o.Event.ID != "" && !o.Event.Remove {
				l.witness = o.Event.Key
			}
		}
	}
	for topic, l := range listings {
		if !l.withheld {
			ap.bases.restate(topic, l.keys)
		}
		if !l.shared && len(ap.commits.batch.eventsOf(topic)) == l.items {
			ap.commits.batch.restate(topic, Restatement{Keys: l.items})
		}
	}
	return later, ap.commits.flush(ctx)
}

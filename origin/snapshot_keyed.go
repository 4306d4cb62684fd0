package origin

import (
	"context"
	"maps"
	"slices"

	"freshet/origin/sse"
)

// hasWholeValues reports whether a snapshot only restates keys, so that the state goes on keeping the
// newest event of each. An item without a key would be lost from such a state.
func (s *Source) hasWholeValues(outputs []Output) bool {
	unkeyed := func(o Output) bool { return o.Kind == OutputItem && o.Event.Key == "" }
	return s.Transform != nil || s.Updates != "" && !slices.ContainsFunc(outputs, unkeyed)
}

// A listing is what a snapshot says about one topic.
type listing struct {
	keys     map[uint64]bool // hashed
	items    int
	withheld bool   // an item is not published
	witness  string // a key of the state whose item has an id: it shows whether the snapshot was a repeat

	shared bool // another feed writes to the topic

	// From before the snapshot.
	before map[string]sse.Event
	owed   []uint64
}

// listings returns a listing for each topic of a message's snapshots.
func (p *pull) listings(outputs []Output) map[string]*listing {
	listings := map[string]*listing{}
	for i := range outputs {
		o := &outputs[i]
		switch topic := p.scope.address(&o.Event); {
		case o.Kind == OutputSnapshot && topic != "":
			listings[topic] = &listing{keys: map[uint64]bool{}}
		case o.Kind == OutputItem && !o.Event.Control() && listings[topic] != nil:
			listings[topic].keys[hashKey(o.Event.Key)] = true
			listings[topic].items++
			if !o.Event.Remove { // a removal counts once it is committed
				p.out.ownership.claim(topic, &o.Event)
			}
		}
	}
	return listings
}

// applyKeyedSnapshot commits a message's items, and then removes the other keys of their topics. Those
// are written ahead, as in applySnapshot.
func (p *pull) applyKeyedSnapshot(ctx context.Context, outputs []Output) error {
	if err := p.out.commits.flush(ctx); err != nil {
		return err
	}
	listings := p.listings(outputs)
	topics := slices.Sorted(maps.Keys(listings))
	before, err := p.out.store.states(ctx, topics)
	if err != nil {
		return err
	}
	for i, topic := range topics {
		l := listings[topic]
		l.shared = p.scope.shares(ctx, topic)
		if l.shared {
			if _, err := p.out.ownership.markUnknown(ctx, topic, before[i]); err != nil {
				return err
			}
			before[i] = p.ownPart(topic, before[i])
		}
		l.before, l.owed = before[i].values(), p.owed[topic]
		p.oweRemovals(topic, before[i], l.keys)
		if before[i].Partial && l.items <= before[i].MaxKeys {
			// Subscribers may hold keys that the state has lost, and will get no removal for those.
			if err := p.out.gaps.gap(ctx, topic, p.out.position.holeHere(gapRestart)); err != nil {
				return err
			}
		}
	}
	if err := p.saveOwed(ctx); err != nil {
		return err
	}
	later, err := p.commitListed(ctx, outputs, listings)
	if err == nil {
		err = p.removeUnlisted(ctx, listings)
	}
	for i := 0; i < len(later) && err == nil; i++ {
		err = p.applyOne(ctx, &later[i])
	}
	return err
}

// commitListed commits a snapshot's items. It returns the outputs that must follow the removals: a
// snapshot must not hide a loss, and a cursor must not pass its removals.
func (p *pull) commitListed(ctx context.Context, outputs []Output, listings map[string]*listing) (later []Output, err error) {
	begun := false
	for i := range outputs {
		o := &outputs[i]
		isData := o.Kind == OutputItem && !o.Event.Control()
		if begun = begun || isData; !isData && (begun || o.Kind != OutputGap) {
			later = append(later, *o)
			continue
		}
		if err := p.applyOne(ctx, o); err != nil {
			return nil, err
		}
		if l := listings[p.scope.address(&o.Event)]; l != nil && isData {
			l.withheld = l.withheld || o.Kind != OutputItem
			if _, held := l.before[o.Event.Key]; held && l.witness == "" && o.Event.ID != "" && !o.Event.Remove {
				l.witness = o.Event.Key
			}
		}
	}
	for topic, l := range listings {
		if !l.withheld {
			p.bases.restate(topic, l.keys)
		}
		if g, ok := p.out.commits.batch.index[topic]; ok && !l.shared && len(p.out.commits.batch.groups[g].events) == l.items {
			p.out.commits.batch.restate(topic, Restatement{Keys: l.items})
		}
	}
	return later, p.out.commits.flush(ctx)
}

// removeUnlisted commits the removals of a snapshot. If it was dropped as a repeat, those are only the
// ones that it has owed since the first time: other keys are newer than it.
func (p *pull) removeUnlisted(ctx context.Context, listings map[string]*listing) error {
	var doubtful []string
	for topic, l := range listings {
		if l.witness != "" && !slices.Equal(p.owed[topic], l.owed) {
			doubtful = append(doubtful, topic)
		}
	}
	after, err := p.out.store.states(ctx, doubtful)
	if err != nil {
		return err
	}
	for i, topic := range doubtful {
		l := listings[topic]
		if old, now := l.before[l.witness], after[i].values()[l.witness]; old.ID != "" && old.ID == now.ID && sameValue(old, now) {
			p.setOwed(topic, l.owed)
		}
	}
	for topic, l := range listings {
		for _, key := range slices.Sorted(maps.Keys(l.before)) {
			if _, owed := slices.BinarySearch(p.owed[topic], hashKey(key)); owed && key != "" && !l.keys[hashKey(key)] {
				p.out.commits.add(topic, removal(l.before[key]))
			}
		}
		if l.items == 0 && !l.shared && p.out.commits.batch.has(topic) {
			p.out.commits.batch.restate(topic, Restatement{Empty: true})
		}
		// The snapshot may be a repeat that has not been recognised. What follows it must then be published again.
		p.conn.anonymous = p.conn.anonymous || l.witness == "" && p.out.dedup.overlap.isOpen && p.out.commits.batch.has(topic)
	}
	if err := p.out.commits.flush(ctx); err != nil {
		return err
	}
	for topic := range listings {
		p.setOwed(topic, nil)
	}
	return p.saveOwed(ctx)
}

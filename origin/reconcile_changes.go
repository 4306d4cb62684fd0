package origin

import (
	"context"

	"freshet/origin/sse"
)

// With a Transform or Updates, a poll's response may also have patches and removals, and need not list
// the whole state.

// A pollScope says what a response means for the keys that it lacks.
type pollScope struct {
	whole  bool            // they are removed, in all topics of the feed
	topics map[string]bool // overrides whole
	lossy  bool            // the response has caused a gap, which publishing it again would not mend
	shared bool            // another feed writes keys of the same form to the current topic
}

func (s pollScope) isWhole(topic string) bool {
	if whole, ok := s.topics[topic]; ok {
		return whole
	}
	return s.whole
}

// reconcileOutputs merges the items of a response, and commits what differs from the topics' state.
func (p *pull) reconcileOutputs(ctx context.Context, outputs []Output) error {
	listings := p.listings(outputs)
	scope := pollScope{topics: map[string]bool{}}
	var items []sse.Event
	for topic := range listings {
		scope.topics[topic] = true
	}
	for i := range outputs {
		o := &outputs[i]
		if o.Kind == OutputItem && !o.Event.Control() {
			if err := p.resolve(ctx, o); err != nil {
				return err
			}
			if o.Kind == OutputItem {
				items = append(items, o.Event)
			} else if err := p.applyOne(ctx, o); err != nil {
				return err
			} else {
				scope.topics[p.scope.address(&o.Event)] = false // the key still exists
			}
		}
		scope.lossy = scope.lossy || o.Kind == OutputLost
		scope.whole = scope.whole || o.Kind == OutputSnapshot && (p.source.Updates == "" || o.Event.Topic == "")
	}
	scope.whole = scope.whole || len(items) > 0 && p.source.Updates == ""
	if len(items) == 0 && len(listings) == 0 && !scope.whole {
		return nil
	}
	if err := p.reconcile(ctx, items, scope); err != nil {
		return err
	}
	for topic, l := range listings {
		if scope.topics[topic] {
			p.bases.restate(topic, l.keys)
		}
	}
	return nil
}

// reconcileChanges publishes the items of one topic that change its state, in their order. If they are
// the whole state, reconcileKeys does the rest.
func (p *pull) reconcileChanges(topic string, items []sse.Event, state State, scope pollScope) {
	last := make(map[string]int, len(items)) // a key's later item includes or replaces the earlier ones
	for i, e := range items {
		last[e.Key] = i
	}
	var seen map[string]bool
	if _, unkeyed := last[""]; unkeyed {
		seen = p.polledBefore(topic, len(items), state)
	}
	held, whole := state.values(), scope.isWhole(topic)
	outdated := State{Events: state.Events[:state.Outdated]}.values()
	previous := byKeyHash(p.polls.previous[topic])
	crowded := whole && (state.Partial || len(held)+len(last) > state.MaxKeys) // reconcileKeys makes room first
	lastListed := p.lastListed(topic, previous, state)
	var values []sse.Event
	for i, e := range items {
		old, known := held[e.Key]
		if !known && state.Partial { // live subscribers still have the keys that the state has lost
			old, known = previous[hashKey(e.Key)]
		}
		var changes bool
		switch _, isOutdated := outdated[e.Key]; {
		case e.Key == "":
			changes = !seen[string(wireForm(e))]
		case last[e.Key] != i:
		case e.Remove:
			changes = known && !old.Remove || !known && state.Partial
		default:
			values = append(values, e)
			changes = isOutdated && !scope.lossy || !crowded && (!known || old.Remove || !sameValue(old, e))
		}
		if !changes {
			continue
		}
		before, wasListed := lastListed[hashKey(e.Key)]
		hasExpired := wasListed && !known && e.Key != "" && !e.Remove
		if hasExpired && sameValue(before, e) {
			p.out.commits.addRevived(topic, e)
		} else {
			p.out.commits.addPolled(topic, e)
		}
		state.Events = append(state.Events, e)
	}
	if whole {
		p.reconcileKeys(topic, values, state, scope)
	}
}

package origin

import "freshet/origin/sse"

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

// reconcileChanges publishes the items of one topic that change its state, in their order. If they are
// the whole state, reconcileKeys does the rest.
func (df *differ) reconcileChanges(topic string, items []sse.Event, state State, scope pollScope) {
	last := make(map[string]int, len(items)) // a key's later item includes or replaces the earlier ones
	for i, e := range items {
		last[e.Key] = i
	}
	var seen map[string]bool
	if _, unkeyed := last[""]; unkeyed {
		seen = df.polledBefore(topic, len(items), state)
	}
	held, whole := state.values(), scope.isWhole(topic)
	outdated := State{Events: state.Events[:state.Outdated]}.values()
	previous := byKeyHash(df.polls.previous[topic])
	crowded := whole && (state.Partial || len(held)+len(last) > state.MaxKeys) // reconcileKeys makes room first
	lastListed := df.lastListed(topic, previous, state)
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
			df.commits.addRevived(topic, e)
		} else {
			df.commits.addPolled(topic, e)
		}
		state.Events = append(state.Events, e)
	}
	if whole {
		df.reconcileKeys(topic, values, state, scope)
	}
}

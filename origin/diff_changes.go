package origin

import (
	"context"
	"maps"
	"slices"
	"time"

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

// A poll with Updates leaves the removal of keys to the topic's key_ttl. An item that it lists
// unchanged is still alive, so it is published again, at most refreshesPerTTL times in that period.

const refreshesPerTTL = 10

// A refreshRound has the keys of a topic that were published since a time.
type refreshRound struct {
	began time.Time
	keys  map[string]bool
}

// lastListed returns, by hashKey, the values of keys that may have expired since the origin last listed them.
// previous has the items of the previous poll. A successor takes the topic's log instead, in which an expiry
// has the key's last value.
func (df *differ) lastListed(topic string, previous map[uint64]sse.Event, state State) map[uint64]sse.Event {
	if df.source.Updates == "" || df.source.keyTTL(topic) == 0 {
		return nil
	}
	if df.polls.previous == nil {
		return byKeyHash(slices.Collect(state.Log))
	}
	listed := maps.Clone(previous)
	maps.DeleteFunc(listed, func(_ uint64, e sse.Event) bool { return e.Remove })
	return listed
}

// flushWithRefreshes commits a poll's changes, and then those of its other items that are due.
func (df *differ) flushWithRefreshes(ctx context.Context, items map[string][]sse.Event) error {
	due := map[string][]sse.Event{}
	for topic, listed := range items {
		if df.source.Updates != "" && len(listed) > 0 {
			due[topic] = df.dueForRefresh(topic, listed)
		}
	}
	err := df.commits.flush(ctx)
	if err == nil {
		for topic, events := range due {
			for _, e := range events {
				df.commits.add(topic, e)
			}
		}
		err = df.commits.flushRefreshes(ctx)
	}
	if err != nil {
		df.polls.rounds = nil
	}
	return err
}

// dueForRefresh returns the items that the batch lacks, and that were not published in the topic's
// current round. It counts them as published.
func (df *differ) dueForRefresh(topic string, items []sse.Event) (due []sse.Event) {
	ttl := df.source.keyTTL(topic)
	if ttl == 0 {
		return nil
	}
	round := df.polls.rounds[topic]
	if time.Since(round.began) >= ttl/refreshesPerTTL {
		round = refreshRound{time.Now(), map[string]bool{}}
	}
	if df.polls.rounds == nil {
		df.polls.rounds = map[string]refreshRound{}
	}
	df.polls.rounds[topic] = round
	for _, e := range df.commits.batch.eventsOf(topic) {
		round.keys[e.Key] = true
	}
	last := make(map[string]int, len(items))
	for i, e := range items {
		last[e.Key] = i
	}
	for i, e := range items {
		if e.Key != "" && !e.Remove && last[e.Key] == i && !round.keys[e.Key] {
			round.keys[e.Key] = true
			due = append(due, e)
		}
	}
	return due
}

package origin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"freshet/origin/sse"
	"freshet/ringbuf"
)

// A poll is compared with the state that its topics have, not only with the poll before. So the same
// step continues after a failover, and repairs a state after a partition or an eviction.

const (
	searchEvery  = 30 * time.Second // how often the cluster is asked for topics that a poll no longer names
	restateEvery = 5 * time.Minute  // how often a state that stays partial is published in full
)

// polls is what a pull remembers between polls.
type polls struct {
	previous map[string][]sse.Event  // by topic, the items of the last poll
	restated map[string]time.Time    // by topic, when a state that is still partial was restated
	rounds   map[string]refreshRound // by topic
	searched time.Time
}

// A differ commits what differs between the topics' state and a response: of a poll, or of the SnapshotURL.
type differ struct {
	source    *Source
	scope     *scope
	conn      *connState
	keys      *plannedKeys
	repair    *repair
	bases     *bases
	store     *stateReader
	position  *position
	gaps      *gapWriter
	ownership *ownership
	repairer  *repairer
	commits   *committer
	merger    *merger

	polls polls
}

// reconcile commits the difference between the items of a poll and the state of the topics.
func (df *differ) reconcile(ctx context.Context, events []sse.Event, scope pollScope) error {
	items := map[string][]sse.Event{}
	for topic := range df.polls.previous {
		items[topic] = nil
	}
	for _, topic := range slices.AppendSeq(slices.Clone(df.scope.constantTopics()), maps.Keys(scope.topics)) {
		items[topic] = nil
	}
	if scope.whole && time.Since(df.polls.searched) >= searchEvery {
		for _, topic := range df.scope.storedTopics(ctx, true) {
			items[topic] = nil
		}
		df.polls.searched = time.Now()
	}
	for _, e := range events {
		if topic := df.scope.address(&e); topic != "" {
			items[topic] = append(items[topic], e)
			if !e.Remove { // a removal counts once it is committed
				df.ownership.claim(topic, &e)
			}
		} else {
			df.scope.drop(droppedAddress, foreignTopic(e.Topic))
		}
	}
	topics := slices.Sorted(maps.Keys(items))
	states, err := df.store.states(ctx, topics)
	if err != nil {
		return err
	}
	for i, topic := range topics {
		mayShare := df.source.SharedKeys || df.keys != nil
		scope.shared = mayShare && scope.isWhole(topic) && df.scope.shares(ctx, topic)
		if scope.shared {
			gapped, err := df.ownership.markUnknown(ctx, topic, states[i])
			if err != nil {
				return err
			}
			if gapped {
				states[i].Outdated = len(states[i].Events)
			}
		}
		switch list := items[topic]; {
		case df.source.Transform != nil || df.source.Updates != "":
			df.reconcileChanges(topic, list, states[i], scope)
		case df.source.Mapper == nil:
			df.reconcileDocument(topic, list[0], states[i])
		case len(list) > 0 && list[0].Key == "":
			df.reconcileList(topic, list, states[i])
		case scope.lossy:
			df.reconcileKeys(topic, list, states[i], scope)
		default:
			df.reconcileKeys(topic, list, states[i].withoutOutdated(list), scope)
		}
	}
	if err := df.flushWithRefreshes(ctx, items); err != nil {
		return err
	}
	for _, topic := range topics {
		if len(items[topic]) == 0 {
			delete(items, topic)
			delete(df.polls.restated, topic)
			delete(df.polls.rounds, topic)
			df.store.forgetUnread(topic)
			df.gaps.losses.forget(topic)
		}
	}
	df.polls.previous = items
	return nil
}

// forgetPolls makes the next comparison a first one.
func (df *differ) forgetPolls() { df.polls = polls{restated: map[string]time.Time{}} }

// allowRestating lifts restateEvery for a topic's next poll.
func (df *differ) allowRestating(topic string) { delete(df.polls.restated, topic) }

// reconcileDocument publishes an unmapped response as a snapshot, if it has changed.
func (df *differ) reconcileDocument(topic string, document sse.Event, state State) {
	if !sameValue(state.values()[""], document) {
		df.commits.addPolled(topic, document)
		df.commits.batch.restate(topic, Restatement{Snapshot: true})
	}
}

// reconcileList publishes the items without keys that the previous poll did not have.
func (df *differ) reconcileList(topic string, items []sse.Event, state State) {
	seen := df.polledBefore(topic, len(items), state)
	for _, e := range items {
		if !seen[string(wireForm(e))] {
			df.commits.addPolled(topic, e)
		}
	}
}

// polledBefore returns the wire forms of the previous poll's items. A successor takes the topic's log
// for that poll; for a single item, only the newest event.
func (df *differ) polledBefore(topic string, items int, state State) map[string]bool {
	previous := df.polls.previous[topic]
	if df.polls.previous == nil {
		if previous = slices.Collect(state.Log); items == 1 {
			previous = previous[max(len(previous)-1, 0):]
		}
	}
	seen := make(map[string]bool, len(previous))
	for _, e := range previous {
		seen[string(wireForm(e))] = true
	}
	return seen
}

// reconcileKeys publishes the keys that changed, and removes those that vanished.
func (df *differ) reconcileKeys(topic string, items []sse.Event, state State, scope pollScope) {
	last := make(map[string]int, len(items)) // of two items with one key, the later one counts
	for i, e := range items {
		if before, twice := last[e.Key]; twice && !sameValue(items[before], e) {
			df.scope.drop(droppedDuplicate, fmt.Errorf("two items of one response have the key %q in %s, and only the later one is published: make event_key unique", e.Key, topic))
		}
		last[e.Key] = i
	}
	held, previous := state.values(), State{Events: df.polls.previous[topic]}.values()
	overflows := len(last) > state.MaxKeys
	if state.Partial || overflows { // live subscribers still have the keys that the state has lost
		for key, e := range previous {
			if _, ok := held[key]; !ok {
				held[key] = e
			}
		}
	}
	shared := scope.shared
	delete(held, "")
	for key, e := range held {
		_, listed := last[key]
		_, own := previous[key]
		own = own || df.ownership.own.has(topic, key)
		isForeign := !own && (scope.shared || !df.source.produces(topic, e))
		if df.keys != nil { // a response says nothing about the keys that its request lacked
			isForeign = !df.keys.Expects(key)
		}
		if !listed && isForeign {
			delete(held, key)
			shared = shared || !own
		}
	}
	if !state.Partial {
		delete(df.polls.restated, topic)
	}
	restate := state.Partial && !overflows && time.Since(df.polls.restated[topic]) >= restateEvery
	changes, _ := ringbuf.Reconciliation[sse.Event]{
		Listed: items, Held: held, MaxKeys: state.MaxKeys, Restate: restate,
		Key: func(e sse.Event) string { return e.Key }, Unchanged: sameValue, Removal: removal,
	}.Events()
	for _, e := range changes {
		df.commits.addPolled(topic, e)
	}
	if state.Partial && len(last) == 0 && !shared {
		df.restateEmpty(topic, state)
	} else if restate {
		df.polls.restated[topic] = time.Now()
		if !shared { // otherwise the lost keys may be another publisher's
			df.commits.batch.restate(topic, Restatement{Keys: len(last)})
		}
	}
}

// restateEmpty marks a state without keys as complete. The mark needs an event, so if no key has
// just vanished, one from the log is removed again.
func (df *differ) restateEmpty(topic string, state State) {
	if !df.commits.batch.has(topic) {
		var newest sse.Event
		for e := range state.Log {
			if e.Key != "" {
				newest = e
			}
		}
		if newest.Key != "" && df.source.produces(topic, newest) {
			df.commits.add(topic, removal(newest))
		}
	}
	df.commits.batch.restate(topic, Restatement{Empty: true})
}

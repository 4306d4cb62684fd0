package origin

import (
	"context"
	"errors"
	"slices"
	"time"

	"freshet/origin/sse"
)

// A response is truncated if it names a next page that the feed does not follow. It says nothing about the
// keys that it omits, so they stay, and need the mark of an ordinary gap.

var errTruncated = errors.New("the response's Link names a next page that is not followed: " +
	"follow it with {next: URL} in a transform, or ask for all items on one page; " +
	"if this page is the last, output {next: false} in a transform")

// omitsHeldKeys reports whether the response is truncated, and may lack one of the feed's keys in a lost topic.
func (rp *repairer) omitsHeldKeys(ctx context.Context) bool {
	r := rp.repair
	if !r.response.isTruncated {
		return false
	}
	items := map[string][]sse.Event{}
	for _, o := range r.response.outputs {
		if o.Kind == OutputItem && !o.Event.Remove && !rp.source.skips(o.Event) {
			topic := rp.scope.address(&o.Event)
			items[topic] = append(items[topic], o.Event)
		}
	}
	topics := slices.DeleteFunc(slices.Clone(rp.scope.storedTopics(ctx, true)), func(topic string) bool { return !r.lost.has(topic) })
	states, err := rp.store.currentStates(ctx, topics)
	if err != nil {
		return true
	}
	for i, topic := range topics {
		if len(rp.omittedKeys(ctx, topic, items[topic], states[i])) > 0 {
			return true
		}
	}
	return false
}

// omittedKeys returns the feed's keys in a state that the items lack.
func (rp *repairer) omittedKeys(ctx context.Context, topic string, items []sse.Event, state State) map[string]bool {
	omitted, isShared := map[string]bool{}, rp.scope.shares(ctx, topic)
	for key, e := range state.values() {
		isForeign := !rp.source.produces(topic, e) || isShared && rp.ownership.isForeign(topic, e)
		if key != "" && !isForeign {
			omitted[key] = true
		}
	}
	for _, e := range items {
		delete(omitted, e.Key)
	}
	return omitted
}

// spareOmitted hides the keys that a truncated response lacks from a state, so that they are not removed.
// staysMarked says that the topic needs the other pages to lose its mark.
func (rp *repairer) spareOmitted(ctx context.Context, topic string, items []sse.Event, state State) (_ State, staysMarked bool) {
	omitted := rp.omittedKeys(ctx, topic, items, state)
	rest := state.without(func(e sse.Event) bool { return omitted[e.Key] })
	onlyAwaitedResponse := rp.repair.blank != nil && len(omitted) == 0
	lacksKeys := state.Partial && !onlyAwaitedResponse
	return rest, lacksKeys || rest.Outdated < state.Outdated
}

// explainTruncated is called after a truncated response is committed.
func (rp *repairer) explainTruncated(isWhole bool) {
	if !isWhole && rp.source.mayExplain("snapshot truncated", "marked", explainEvery) {
		rp.scope.log.Warn("snapshot had further pages, so omitted keys stay marked", "error", errTruncated)
	}
	if isWhole && rp.source.mayExplain("snapshot truncated", "", time.Hour) {
		rp.scope.log.Info("snapshot had further pages", "error", errTruncated)
	}
}

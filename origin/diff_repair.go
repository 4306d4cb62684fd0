package origin

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"time"

	"freshet/origin/sse"
)

// followRepair does what is due between two batches. It returns when to call it again, unless a request
// ends first; zero = never.
func (df *differ) followRepair(ctx context.Context) (time.Time, error) {
	r := df.repair
	if !r.isPending() {
		return time.Time{}, nil
	}
	select {
	case result := <-r.requests.results:
		df.repairer.takeResult(result)
	default:
	}
	if r.response != nil && !df.precedesResponse() {
		if err := df.applyResponse(ctx); err != nil {
			return time.Time{}, err
		}
	}
	if r.stage == deciding || r.stage == unmarked && r.response == nil { // a commit has failed, or a later loss has outdated the response
		if err := df.repairer.markLost(ctx); err != nil {
			return time.Time{}, err
		}
	}
	return df.repairer.requestIfDue(ctx), nil
}

// precedesResponse reports whether the queue has messages to commit before the response. They would take
// its values a step back. Patches and increments follow it, since they need its values.
func (df *differ) precedesResponse() bool {
	next, hasNext := df.conn.queue.Peek()
	needsValues := df.bases.merging || df.source.passesChanges()
	hasEarlier := hasNext && next.err == nil && !next.arrived.After(df.repair.response.arrived)
	return hasEarlier && !needsValues
}

// applyResponse commits what differs between the response and the lost topics, as for a poll. The batch must be empty.
func (df *differ) applyResponse(ctx context.Context) (err error) {
	r := df.repair
	response := r.response
	r.response, r.isApplying = nil, true
	defer func() {
		r.isApplying = false
		df.commits.discard()
		df.forgetPolls()
		if err != nil {
			r.requests.want(r.lostAt)
		}
	}()
	items, losses := df.itemsByTopic(ctx, response.outputs)
	lossy, lacking := df.topicsOfLosses(ctx, losses)
	if err := df.markLacking(ctx, lacking); err != nil {
		return err
	}
	topics := slices.Sorted(maps.Keys(items))
	states, err := df.store.currentStates(ctx, topics)
	if err != nil {
		return err
	}
	isWhole := len(lacking) == 0
	var emptied []string // partial topics that have no key, and no event to say that they are complete
	for i, topic := range topics {
		isComplete, err := df.reconcileLost(ctx, topic, items[topic], states[i], lossy.has(topic), response.isTruncated)
		if err != nil {
			return err
		}
		isWhole = isWhole && isComplete
		hasNoEvent := len(items[topic]) == 0 && !df.commits.batch.has(topic)
		if states[i].Partial && isComplete && hasNoEvent && !df.scope.shares(ctx, topic) {
			emptied = append(emptied, topic)
		}
	}
	if err := df.commits.flushRefreshes(ctx); err != nil {
		return err
	}
	if err := df.gaps.gapIn(ctx, emptied, hole{effect: completes}); err != nil {
		return err
	}
	if r.lost.isAll && !response.isTruncated { // no topic that begins from now on lacks a value
		if err := df.commits.caughtUp(ctx, backlogPause); err != nil {
			return err
		}
	}
	for i := range losses { // last, or the other items would make the state look complete
		o := &losses[i]
		if _, isMarked := lacking[df.scope.address(&o.Event)]; isMarked {
			df.scope.noteSkipped(o.Err)
		} else if err := df.commits.lose(ctx, &o.Event, o.Err); err != nil {
			return err
		}
	}
	if err := df.merger.publishWithheld(ctx); err != nil {
		return err
	}
	if err := df.commits.flushRefreshes(ctx); err != nil {
		return err
	}
	df.explainResponse(response, losses, isWhole)
	df.finishResponse(isWhole)
	r.partial = slices.Collect(maps.Keys(lacking))
	return nil
}

// topicsOfLosses returns the topics that a response's lost items may belong to. lacking has those of them that
// certainly lack a key, and that a later response can make complete again, with the reason.
func (df *differ) topicsOfLosses(ctx context.Context, losses []Output) (lossy topicSet, lacking map[string]gapReason) {
	lacking = map[string]gapReason{}
	for i := range losses {
		topic := df.scope.address(&losses[i].Event)
		if topic == "" && losses[i].Event.Topic != "" { // it is no topic of the feed
			continue
		}
		if !lossy.isAll {
			lossy.add(topic)
		}
		if topic != "" && df.source.optional.gaps != nil && !df.scope.shares(ctx, topic) {
			lacking[topic] = gapReasonOf(losses[i].Err)
		}
	}
	return lossy, lacking
}

// markLacking makes topics partial that are not. The mark of an ordinary gap would end with their other keys' updates.
func (df *differ) markLacking(ctx context.Context, lacking map[string]gapReason) error {
	topics := slices.Sorted(maps.Keys(lacking))
	states, err := df.store.currentStates(ctx, topics)
	if err != nil {
		return err
	}
	byReason := map[gapReason][]string{}
	for i, topic := range topics {
		if !states[i].Partial {
			byReason[lacking[topic]] = append(byReason[lacking[topic]], topic)
		}
	}
	for reason, topics := range byReason {
		h := df.position.holeHere(reason)
		h.effect = lacksKeys
		if err := df.gaps.gapIn(ctx, topics, h); err != nil {
			return err
		}
	}
	return nil
}

// explainResponse says what a committed response has left open.
func (df *differ) explainResponse(response *response, losses []Output, isWhole bool) {
	var why error
	switch {
	case len(losses) > 0:
		why = losses[0].Err
	case response.isTruncated:
		why = errTruncated
		df.repairer.explainTruncated(isWhole)
	}
	df.source.recordRepair(why)
}

// finishResponse plans the next request. Unless the response has made the state whole, there is always one.
func (df *differ) finishResponse(isWhole bool) {
	r := df.repair
	r.partial, r.blank = nil, nil
	r.committed++
	pause := recheckAfter
	switch {
	case r.committed == 1:
		pause = earlyRecheckAfter
	case r.committed == 2:
		pause = recheckAfter - earlyRecheckAfter
	case isWhole:
		r.stage, r.dueAt = repaired, time.Time{}
		r.lost, r.streamed = topicSet{}, streamedKeys{}
		return
	}
	r.stage, r.dueAt = rechecking, r.beganAt.Add(pause)
	df.position.save()
}

// itemsByTopic returns a response's items for each lost topic, also for those that it omits, and its lost items.
func (df *differ) itemsByTopic(ctx context.Context, outputs []Output) (items map[string][]sse.Event, losses []Output) {
	r := df.repair
	items = map[string][]sse.Event{}
	for _, topic := range slices.Concat(df.scope.storedTopics(ctx, true), r.partial, slices.Collect(maps.Keys(r.blank))) {
		if r.lost.has(topic) {
			items[topic] = nil
		}
	}
	for i := range outputs {
		o := &outputs[i]
		topic := df.scope.address(&o.Event)
		switch kind := df.scope.vet(o); {
		case kind == OutputIgnored:
			df.scope.drop(reasonOf(o.Err), o.Err)
		case kind == OutputLost && (topic == "" || r.lost.has(topic)):
			losses = append(losses, *o)
		case kind != OutputItem || o.Event.Remove:
		case topic == "":
			df.scope.drop(droppedAddress, foreignTopic(o.Event.Topic))
		case df.source.skips(o.Event):
			df.scope.drop(droppedSkipped, skipped(o.Event).Err)
		case r.lost.has(topic):
			items[topic] = append(items[topic], o.Event)
		}
	}
	return items, losses
}

// reconcileLost adds one topic's differences to the batch. isComplete is false if the state has lost keys, and
// cannot be restated because it lacks the stream's value of one, or if the response isLossy: it has lost an item.
// It is also false if a truncated response leaves a mark.
func (df *differ) reconcileLost(ctx context.Context, topic string, items []sse.Event, state State, isLossy, isTruncated bool) (isComplete bool, err error) {
	streamed, isShared := df.repair.streamed.of(topic), df.scope.shares(ctx, topic)
	isForeign := func(e sse.Event) bool { return isShared && df.ownership.isForeign(topic, e) }
	list, state, withheld := streamed.prevail(items, state, isForeign)
	for i := range list {
		df.ownership.claim(topic, &list[i])
	}
	scope := pollScope{shared: df.source.SharedKeys && isShared}
	if scope.shared {
		gapped, err := df.ownership.markUnknown(ctx, topic, state)
		if err != nil {
			return false, err
		}
		if gapped {
			state.Outdated = len(state.Events)
		}
	}
	absent := streamed.countAbsent(items, list)
	mayHaveExpired := df.source.keyTTL(topic) > 0 && len(list)+absent <= state.MaxKeys
	isComplete = !state.Partial || len(withheld) == 0 && (absent == 0 || mayHaveExpired)
	var staysMarked bool
	if isTruncated {
		state, staysMarked = df.repairer.spareOmitted(ctx, topic, list, state)
	}
	isComplete = isComplete && !isLossy && !staysMarked
	awaitsSnapshot := df.source.passesChanges() && state.Outdated > 0 // restating would only repeat increments
	state.Partial = state.Partial && isComplete && !awaitsSnapshot
	if !isLossy { // otherwise the marks must stay
		state = state.withoutOutdated(list)
	}
	df.reconcileKeys(topic, list, state, scope)
	df.bases.load(topic, list, withheld, isTruncated)
	return isComplete, nil
}

// prevail returns the values that a topic is to have: the stream's where it has given one, and otherwise a
// response's items. Keys whose patch was withheld are in neither result, but in the third.
func (t *streamedTopic) prevail(items []sse.Event, state State, isForeign func(sse.Event) bool) (list []sse.Event, _ State, withheld map[uint64]bool) {
	withheld = map[uint64]bool{}
	for key, fate := range t.keys {
		if fate == keyWithheld {
			withheld[key] = true
		}
	}
	if len(withheld) > 0 {
		state = state.without(func(e sse.Event) bool { return withheld[hashKey(e.Key)] })
	}
	held, current := state.values(), State{Events: state.Events[state.Outdated:]}.values()
	isStreamed := func(key string) bool {
		_, hasKey := t.keys[hashKey(key)]
		_, isHeld := held[key]
		_, isCurrent := current[key]
		// A value that is still outdated shows that the topic's owner has dropped the stream's event as a repeat.
		return (hasKey || t.isRestated) && (isCurrent || !isHeld)
	}
	for _, e := range items {
		old, isCurrent := current[e.Key]
		switch {
		case isStreamed(e.Key):
		case isCurrent && e.Type == "" && bytes.Equal(e.Data, old.Data): // a response has no types of its own
			list = append(list, sse.Event{Type: old.Type, Key: e.Key, Data: e.Data})
		default:
			list = append(list, sse.Event{Type: e.Type, Key: e.Key, Data: e.Data})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(current)) {
		if e := current[key]; key != "" && isStreamed(key) && !isForeign(e) {
			list = append(list, sse.Event{Type: e.Type, Key: key, Data: e.Data})
		}
	}
	return list, state, withheld
}

// countAbsent returns how many of a response's items the stream has set, although the list from prevail lacks them.
// They have expired since, or the state has lost them to a limit.
func (t *streamedTopic) countAbsent(items, list []sse.Event) (n int) {
	listed := byKeyHash(list)
	for key := range byKeyHash(items) {
		if _, isListed := listed[key]; !isListed && t.keys[key] == keySet {
			n++
		}
	}
	return n
}

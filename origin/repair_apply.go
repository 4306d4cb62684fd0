package origin

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"time"

	"freshet/origin/sse"
)

// applyResponse commits what differs between the response and the lost topics, as for a poll. The batch must be empty.
func (p *pull) applyResponse(ctx context.Context) (err error) {
	r := p.repair
	response := r.response
	r.response, r.isApplying = nil, true
	defer func() {
		r.isApplying = false
		p.out.commits.discard()
		p.forgetPolls()
		if err != nil {
			r.requests.want(r.lostAt)
		}
	}()
	items, losses := p.itemsByTopic(ctx, response.outputs)
	lossy, lacking := p.topicsOfLosses(ctx, losses)
	if err := p.markLacking(ctx, lacking); err != nil {
		return err
	}
	topics := slices.Sorted(maps.Keys(items))
	states, err := p.out.store.currentStates(ctx, topics)
	if err != nil {
		return err
	}
	isWhole := len(lacking) == 0
	var emptied []string // partial topics that have no key, and no event to say that they are complete
	for i, topic := range topics {
		isComplete, err := p.reconcileLost(ctx, topic, items[topic], states[i], lossy.has(topic), response.isTruncated)
		if err != nil {
			return err
		}
		isWhole = isWhole && isComplete
		if states[i].Partial && isComplete && len(items[topic]) == 0 && !p.out.commits.batch.has(topic) && !p.scope.shares(ctx, topic) {
			emptied = append(emptied, topic)
		}
	}
	if err := p.out.commits.flushRefreshes(ctx); err != nil {
		return err
	}
	if err := p.out.gaps.gapIn(ctx, emptied, hole{effect: completes}); err != nil {
		return err
	}
	if r.lost.isAll && !response.isTruncated { // no topic that begins from now on lacks a value
		if err := p.out.commits.caughtUp(ctx, backlogPause); err != nil {
			return err
		}
	}
	for i := range losses { // last, or the other items would make the state look complete
		o := &losses[i]
		if _, isMarked := lacking[p.scope.address(&o.Event)]; isMarked {
			p.scope.noteSkipped(o.Err)
		} else if err := p.out.commits.lose(ctx, &o.Event, o.Err); err != nil {
			return err
		}
	}
	if err := p.publishWithheld(ctx); err != nil {
		return err
	}
	if err := p.out.commits.flushRefreshes(ctx); err != nil {
		return err
	}
	p.explainResponse(response, losses, isWhole)
	p.finishResponse(isWhole)
	r.partial = slices.Collect(maps.Keys(lacking))
	return nil
}

// topicsOfLosses returns the topics that a response's lost items may belong to. lacking has those of them that
// certainly lack a key, and that a later response can make complete again, with the reason.
func (p *pull) topicsOfLosses(ctx context.Context, losses []Output) (lossy topicSet, lacking map[string]gapReason) {
	lacking = map[string]gapReason{}
	for i := range losses {
		topic := p.scope.address(&losses[i].Event)
		if topic == "" && losses[i].Event.Topic != "" { // it is no topic of the feed
			continue
		}
		if !lossy.isAll {
			lossy.add(topic)
		}
		if topic != "" && p.source.optional.gaps != nil && !p.scope.shares(ctx, topic) {
			lacking[topic] = gapReasonOf(losses[i].Err)
		}
	}
	return lossy, lacking
}

// markLacking makes topics partial that are not. The mark of an ordinary gap would end with their other keys' updates.
func (p *pull) markLacking(ctx context.Context, lacking map[string]gapReason) error {
	topics := slices.Sorted(maps.Keys(lacking))
	states, err := p.out.store.currentStates(ctx, topics)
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
		h := p.out.position.holeHere(reason)
		h.effect = lacksKeys
		if err := p.out.gaps.gapIn(ctx, topics, h); err != nil {
			return err
		}
	}
	return nil
}

// explainResponse says what a committed response has left open.
func (p *pull) explainResponse(response *response, losses []Output, isWhole bool) {
	var why error
	switch {
	case len(losses) > 0:
		why = losses[0].Err
	case response.isTruncated:
		why = errTruncated
		p.out.repairer.explainTruncated(isWhole)
	}
	p.source.recordRepair(why)
}

// finishResponse plans the next request. Unless the response has made the state whole, there is always one.
func (p *pull) finishResponse(isWhole bool) {
	r := p.repair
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
	p.out.position.save()
}

// itemsByTopic returns a response's items for each lost topic, also for those that it omits, and its lost items.
func (p *pull) itemsByTopic(ctx context.Context, outputs []Output) (items map[string][]sse.Event, losses []Output) {
	r := p.repair
	items = map[string][]sse.Event{}
	for _, topic := range slices.Concat(p.scope.storedTopics(ctx, true), r.partial, slices.Collect(maps.Keys(r.blank))) {
		if r.lost.has(topic) {
			items[topic] = nil
		}
	}
	for i := range outputs {
		o := &outputs[i]
		topic := p.scope.address(&o.Event)
		switch kind := p.scope.vet(o); {
		case kind == OutputIgnored:
			p.scope.drop(reasonOf(o.Err), o.Err)
		case kind == OutputLost && (topic == "" || r.lost.has(topic)):
			losses = append(losses, *o)
		case kind != OutputItem || o.Event.Remove:
		case topic == "":
			p.scope.drop(droppedAddress, foreignTopic(o.Event.Topic))
		case p.source.skips(o.Event):
			p.scope.drop(droppedSkipped, skipped(o.Event).Err)
		case r.lost.has(topic):
			items[topic] = append(items[topic], o.Event)
		}
	}
	return items, losses
}

// reconcileLost adds one topic's differences to the batch. isComplete is false if the state has lost keys, and
// cannot be restated because it lacks the stream's value of one, or if the response isLossy: it has lost an item.
// It is also false if a truncated response leaves a mark.
func (p *pull) reconcileLost(ctx context.Context, topic string, items []sse.Event, state State, isLossy, isTruncated bool) (isComplete bool, err error) {
	streamed, isShared := p.repair.streamed.of(topic), p.scope.shares(ctx, topic)
	list, state, withheld := streamed.prevail(items, state, func(e sse.Event) bool { return isShared && p.out.ownership.isForeign(topic, e) })
	for i := range list {
		p.out.ownership.claim(topic, &list[i])
	}
	scope := pollScope{shared: p.source.SharedKeys && isShared}
	if scope.shared {
		gapped, err := p.out.ownership.markUnknown(ctx, topic, state)
		if err != nil {
			return false, err
		}
		if gapped {
			state.Outdated = len(state.Events)
		}
	}
	absent := streamed.countAbsent(items, list)
	mayHaveExpired := p.source.keyTTL(topic) > 0 && len(list)+absent <= state.MaxKeys
	isComplete = !state.Partial || len(withheld) == 0 && (absent == 0 || mayHaveExpired)
	var staysMarked bool
	if isTruncated {
		state, staysMarked = p.out.repairer.spareOmitted(ctx, topic, list, state)
	}
	isComplete = isComplete && !isLossy && !staysMarked
	awaitsSnapshot := p.source.passesChanges() && state.Outdated > 0 // restating would only repeat increments
	state.Partial = state.Partial && isComplete && !awaitsSnapshot
	if !isLossy { // otherwise the marks must stay
		state = state.withoutOutdated(list)
	}
	p.reconcileKeys(topic, list, state, scope)
	p.bases.load(topic, list, withheld, isTruncated)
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

// without returns a state that lacks some events.
func (s State) without(isLeftOut func(sse.Event) bool) State {
	outdated := slices.DeleteFunc(slices.Clone(s.Events[:s.Outdated]), isLeftOut)
	newer := slices.DeleteFunc(slices.Clone(s.Events[s.Outdated:]), isLeftOut)
	s.Events, s.Outdated = append(outdated, newer...), len(outdated)
	return s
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

// load makes a topic's values the bases of its patches. The withheld keys stay outdated.
func (b *bases) load(topic string, values []sse.Event, withheld map[uint64]bool, isTruncated bool) {
	if !b.active {
		return
	}
	t, listed := b.table(topic), maps.Clone(withheld)
	for _, e := range values {
		b.set(t, e.Key, base{Data: e.Data})
		listed[hashKey(e.Key)] = true
	}
	if !isTruncated { // otherwise an unlisted key may have a value
		b.restate(topic, listed)
	}
}

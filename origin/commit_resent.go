package origin

import (
	"context"
	"hash/maphash"
	"maps"
	"slices"
	"time"

	"freshet/origin/internal/continuity"
	"freshet/origin/sse"
)

// An origin that cannot replay often sends all its values again, with the ids that they had. They are repeats, but
// after a gap they also say that those values still hold. This file, with applier.reportResendable, decides what is
// published again for that:
//
//	a key's value   if the state has just that value, and it is outdated
//	a snapshot      always, with the repeats that follow it in its topic
//
// It does not matter whether the pull or the topic's owner drops the repeat, or whether it came just before the gap.
//
// One repeat has another likely cause: many origins begin with the event of Last-Event-ID, current or not. So that
// one counts only if the origin is seen to list its values: it repeats an older one too, or omits no key of the topic.

const (
	resendTime     = 5 * time.Second        // after a gap, while the topic's owner may be dropping repeats
	resentInterval = 500 * time.Millisecond // between two reads of the state
)

// resent is what the origin has sent on this connection that may clear the marks of a gap.
type resent struct {
	hasContinued bool // with a new id, or after another kind of gap. So nothing is kept until the next gap

	gapped   topicSet  // the topics whose last gap is one that it may clear
	gappedAt time.Time // zero = there is none
	sentAt   time.Time // of the newest value or message below

	values    map[string]map[uint64]uint64 // by topic and hashKey, the digest of the last value
	count     int                          // of values
	unchecked map[string]bool              // the topics with values that were not compared with the state
	checkAt   time.Time

	last        map[string]map[uint64]uint64 // like values, for the event of Last-Event-ID. They outlast a check
	lastCount   int                          // of last
	lastAt      time.Time                    // when that event came
	listsValues bool                         // an older event has been published again

	messages [][]Output      // before a gap: those from the first snapshot on
	bytes    int             // of messages
	renewed  map[string]bool // after a gap: the topics in which a snapshot and its repeats are published again
}

// expectsResent reports whether the origin may send its values again after a gap with this reason. If data was
// dropped, or has been skipped in a replay, an old value proves nothing.
func (s *Source) expectsResent(reason gapReason) bool {
	switch reason {
	case gapOrigin, gapNoID, gapReason(continuity.Refused), gapReason(continuity.FellBack):
		return s.Store != nil && s.can.Poll == 0
	}
	return false
}

// mayPrecedeGap reports whether the connection has resumed, and has brought no new id so far.
func (cm *committer) mayPrecedeGap() bool {
	return !cm.resent.hasContinued && cm.conn.resumedFrom != "" && cm.resent.gappedAt.IsZero() && cm.source.Store != nil
}

// noteResentValue is called for each event, when it is known whether the pull drops it as a repeat.
func (cm *committer) noteResentValue(topic string, e *sse.Event, isRepeat bool) {
	r, s := &cm.resent, cm.source
	isNew := e.ID != "" && !isRepeat && !cm.conn.message.isEcho
	if isNew && cm.mayPrecedeGap() {
		*r = resent{hasContinued: true}
	}
	if r.gappedAt.IsZero() && !cm.mayPrecedeGap() {
		return
	}
	isValue := e.Key != "" && !e.Remove && !cm.bases.merging && (s.Snapshot == "" || s.Updates != "")
	mayBeDropped := isRepeat || e.ID != "" && cm.conn.arrived.Sub(r.gappedAt) < resendTime
	if !isValue || r.count >= maxNamed || !r.gappedAt.IsZero() && !mayBeDropped {
		return
	}
	if r.values == nil {
		r.values, r.unchecked = map[string]map[uint64]uint64{}, map[string]bool{}
	}
	if r.values[topic] == nil {
		r.values[topic] = map[uint64]uint64{}
	}
	r.count -= len(r.values[topic])
	r.values[topic][hashKey(e.Key)] = valueDigest(e)
	r.count += len(r.values[topic])
	r.unchecked[topic], r.sentAt = true, cm.conn.arrived
	if cm.conn.message.isResumeEvent {
		r.noteLast(topic, e)
	}
}

// noteLast is called for each item with the id of Last-Event-ID.
func (r *resent) noteLast(topic string, e *sse.Event) {
	if r.last == nil {
		r.last, r.lastAt = map[string]map[uint64]uint64{}, r.sentAt
	}
	if r.lastCount >= maxNamed {
		return
	}
	if r.last[topic] == nil {
		r.last[topic] = map[uint64]uint64{}
	}
	r.last[topic][hashKey(e.Key)] = valueDigest(e)
	r.lastCount++
}

// sortOut returns a topic's outdated values that the origin has sent again: those of the event of Last-Event-ID,
// and the older ones. omitsKeys says that there are others.
func (r *resent) sortOut(topic string, state State) (last, older []sse.Event, omitsKeys bool) {
	current := State{Events: state.Events[state.Outdated:]}.values()
	outdated := State{Events: state.Events[:state.Outdated]}.values()
	for _, key := range slices.Sorted(maps.Keys(outdated)) {
		e := outdated[key]
		isIn := func(digests map[uint64]uint64) bool {
			digest, isResent := digests[hashKey(key)]
			return isResent && digest == valueDigest(&e)
		}
		switch _, isReplaced := current[key]; {
		case isReplaced:
		case isIn(r.last[topic]):
			last = append(last, e)
		case isIn(r.values[topic]):
			older = append(older, e)
		default:
			omitsKeys = true
		}
	}
	return last, older, omitsKeys
}

func valueDigest(e *sse.Event) uint64 { return maphash.String(digestSeed, e.Type) ^ digestOf(e.Data) }

// noteResentSnapshot is called with the outputs of each message, before they take effect.
func (cm *committer) noteResentSnapshot(ctx context.Context, outputs []Output) {
	r := &cm.resent
	if !r.gappedAt.IsZero() {
		cm.renewSnapshots(ctx, outputs)
		return
	}
	if !cm.mayPrecedeGap() {
		return
	}
	has := func(kind OutputKind) bool {
		return slices.ContainsFunc(outputs, func(o Output) bool { return o.Kind == kind })
	}
	if has(OutputGap) && has(OutputSnapshot) { // it replaces all before it
		r.messages, r.bytes = nil, 0
		return
	}
	if r.bytes > cm.source.MaxMessage || r.messages == nil && !has(OutputSnapshot) {
		return
	}
	var kept []Output
	for _, o := range outputs {
		if o.Kind == OutputSnapshot || o.Kind == OutputItem && !o.Event.Control() {
			o.Event, o.Event.ID = o.Event.Clone(), ""
			kept = append(kept, o)
			r.bytes += overhead + len(o.Event.Data)
		}
	}
	if len(kept) > 0 {
		r.messages, r.sentAt = append(r.messages, kept), cm.conn.arrived
	}
	if r.bytes > cm.source.MaxMessage {
		r.messages = nil
	}
}

// renewSnapshots takes the ids from a repeated snapshot, and from the repeats that follow it, so that nobody drops them.
func (cm *committer) renewSnapshots(ctx context.Context, outputs []Output) {
	r := &cm.resent
	var restated map[string]bool
	for i := range outputs {
		o := &outputs[i]
		if o.Kind != OutputSnapshot && restated == nil && len(r.renewed) == 0 {
			continue
		}
		topic := cm.scope.address(&o.Event)
		switch {
		case o.Kind == OutputSnapshot && r.gapped.has(topic) && cm.conn.arrived.Sub(r.gappedAt) < resendTime:
			if restated == nil {
				restated = map[string]bool{}
			}
			restated[topic] = true
		case o.Event.ID == "" || !restated[topic] && !r.renewed[topic]:
		case cm.dedup.recognize(ctx, outputs[i:i+1], true) != continuity.New:
			o.Event.ID = ""
			r.renew(topic)
		case !restated[topic]:
			delete(r.renewed, topic)
		}
	}
}

func (r *resent) renew(topic string) {
	if r.renewed == nil {
		r.renewed = map[string]bool{}
	}
	r.renewed[topic] = true
}

// noteGap is called when a resendable loss has its gap. topic is "" for all. It returns the messages to apply again.
func (r *resent) noteGap(topic string, reason gapReason, arrived time.Time) [][]Output {
	// Ids show only later that they have begun again. The origin's own gap is about the time at which it comes.
	if reason == gapOrigin && arrived.Sub(r.sentAt) >= backlogPause || !r.gappedAt.IsZero() {
		*r = resent{gapped: r.gapped}
	}
	messages := r.messages
	r.gapped.add(topic)
	r.gappedAt, r.messages = arrived, nil
	return messages
}

// isPending reports whether republishResent has anything to do.
func (r *resent) isPending() bool { return len(r.unchecked) > 0 && !r.gappedAt.IsZero() }

// republishResent commits the outdated values that the origin has sent again. The batch must be empty. It returns
// when to call it again; zero = never.
func (cm *committer) republishResent(ctx context.Context) (time.Time, error) {
	r := &cm.resent
	if !r.isPending() {
		return time.Time{}, nil
	}
	if time.Now().Before(r.checkAt) {
		return r.checkAt, nil
	}
	topics := slices.DeleteFunc(slices.Sorted(maps.Keys(r.unchecked)), func(topic string) bool { return !r.gapped.has(topic) })
	states, err := cm.store.currentStates(ctx, topics)
	if err != nil {
		return time.Time{}, err
	}
	var republished []string
	for i, topic := range topics {
		last, values, omitsKeys := r.sortOut(topic, states[i])
		r.listsValues = r.listsValues || len(values) > 0
		isOneList := r.sentAt.Sub(r.lastAt) < backlogPause // later values are live events
		if r.listsValues || isOneList && !omitsKeys {
			values = append(values, last...)
		}
		for _, e := range values {
			cm.add(topic, sse.Event{Type: e.Type, Key: e.Key, Data: e.Data})
		}
		if cm.batch.has(topic) {
			republished = append(republished, topic)
		}
	}
	r.values, r.count, r.unchecked = nil, 0, nil
	r.checkAt = time.Now().Add(resentInterval)
	defer cm.repair.yieldToResponse()()
	err = cm.flushRefreshes(ctx)
	for _, topic := range republished { // these events have ended the owner's search for repeats
		if sink := cm.source.optional.repeats; sink != nil && cm.conn.arrived.Sub(r.gappedAt) < resendTime {
			sink.ExpectRepeats(topic)
		}
	}
	return time.Time{}, err
}

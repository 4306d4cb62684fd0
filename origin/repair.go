package origin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"freshet/origin/sse"
	"freshet/ringbuf"
)

// With Source.SnapshotURL, a pull repairs the state of its topics at its start and after each loss:
//
//	loss ─▶ request ─┬─ a response within repairWait ─▶ a gap that outdates no value ─┐
//	                 └─ none so far ──────────────────▶ an ordinary gap ─▶ a response ┴─▶ commit the differences
//
// and rechecks twice, since a lagging replica or a cache may have answered. The stream goes on meanwhile, and wins: a
// response changes no key that the stream has set or removed since the loss.
//
// Rechecks go on every recheckAfter while the response is not whole, as when an item exceeds a limit. Other requests
// are requestInterval apart, so a second loss within that time can get an ordinary gap.
//
// Between a gap that outdates no value and the differences, old values have no mark. So the pull saves no place
// meanwhile, and a successor finds the loss again. Since an origin may not repeat its own gap, a successor also
// requests a response if a log has such a gap.
//
// This file chooses the gap. repair_request.go gets a response, and diff_repair.go commits it.

const (
	repairWait = 2 * time.Second // how long the stream waits for a response

	// The times from a request to its two rechecks. Many servers end a stream after 30 s, and the request
	// after that gap then saves the second.
	earlyRecheckAfter = 5 * time.Second
	recheckAfter      = 32 * time.Second
)

// A repairer requests the SnapshotURL, and decides which gap a loss gets meanwhile. It commits no event.
type repairer struct {
	source    *Source
	scope     *scope
	conn      *connState
	caller    *caller
	repair    *repair
	store     *stateReader
	position  *position
	gaps      *gapWriter
	ownership *ownership
}

// repairLoss waits for a response. If that comes in time, it commits a gap that outdates no value.
func (rp *repairer) repairLoss(ctx context.Context, topic string, h hole) (isRepaired bool, err error) {
	r := rp.repair
	if r == nil || r.isApplying || r.stage == marked || rp.source.optional.gaps == nil {
		return false, nil
	}
	topic = cmp.Or(topic, rp.scope.topic)
	hasGap := r.stage == unmarked && r.round == rp.gaps.losses.round && r.lost.has(topic)
	r.noteLoss(topic, rp.conn.lossTime())
	if r.stage != unmarked {
		r.stage = deciding
	}
	if !rp.awaitResponse(ctx) {
		return false, nil
	}
	if rp.omitsHeldKeys(ctx) {
		if r.stage == unmarked { // followRepair must mark the topics of the earlier loss too
			r.response = nil
		}
		return false, nil
	}
	r.stage, r.round = unmarked, rp.gaps.losses.round
	if hasGap {
		return true, nil
	}
	topics, err := rp.topicsToTell(ctx, topic)
	if err != nil {
		return true, err
	}
	h.effect = outdatesNone
	return true, rp.gaps.gapIn(ctx, topics, h)
}

// topicsToTell returns the topics that get a gap which outdates no value. Like an ordinary one, it keeps no
// topic alive that nobody reads.
func (rp *repairer) topicsToTell(ctx context.Context, topic string) ([]string, error) {
	if topic != "" {
		return []string{topic}, nil
	}
	topics, err := rp.scope.topicsWithReaders(ctx)
	if err != nil {
		return nil, err
	}
	written, err := rp.scope.writtenTopics(ctx)
	for _, topic := range written {
		if !rp.repair.gapped[topic] {
			topics = append(topics, topic)
		}
	}
	return topics, err
}

// startRepair is called before each connection. The first time, it asks for a response if the topics are
// empty or partial, and marks those that have never had an event.
func (rp *repairer) startRepair(ctx context.Context) error {
	r := rp.repair
	if r == nil || r.hasStarted {
		return nil
	}
	rp.source.recordRepair(nil)
	topics := rp.scope.storedTopics(ctx, false)
	states, err := rp.store.currentStates(ctx, topics)
	if err != nil {
		return err
	}
	hasValues := false
	var blank []string
	r.partial = nil
	for i, state := range states {
		hasValues = hasValues || len(state.values()) > 0
		if state.Partial || state.Outdated > 0 {
			r.partial = append(r.partial, topics[i])
		} else if isEmpty(state) {
			blank = append(blank, topics[i])
		}
	}
	if !rp.position.begun && !hasValues {
		r.blank = map[string]bool{}
		if blank, err = rp.scope.topicsWithReaders(ctx); err != nil {
			return err
		}
	}
	if err := rp.markBlank(ctx, blank); err != nil {
		return err
	}
	if !rp.position.begun || !hasValues || len(r.partial)+len(blank) > 0 {
		r.noteGap("", time.Now())
	} else if slices.ContainsFunc(states, hasHarmlessGap) { // its differences, or its repeated request, may be missing
		r.noteLoss("", time.Now())
		r.stage = rechecking
	}
	r.hasStarted = true
	return nil
}

func isEmpty(state State) bool {
	for range state.Log {
		return false
	}
	return len(state.Events) == 0
}

// hasHarmlessGap reports whether a topic's log has a gap that outdates no value.
func hasHarmlessGap(state State) bool {
	for e := range state.Log {
		var gap ringbuf.Gap
		if e.Type != sse.TypeGap || json.Unmarshal(e.Data, &gap) != nil {
			continue
		}
		if gap.Key != nil && *gap.Key == "" {
			return true
		}
	}
	return false
}

// markBlank makes topics partial that lack the keys of a first response. A shared topic would stay so.
func (rp *repairer) markBlank(ctx context.Context, topics []string) error {
	r := rp.repair
	var toMark []string
	for _, topic := range topics {
		if rp.source.optional.gaps != nil && !r.blank[topic] && !rp.scope.shares(ctx, topic) {
			toMark = append(toMark, topic)
		}
	}
	if err := rp.gaps.gapIn(ctx, toMark, hole{effect: lacksKeys}); err != nil {
		return err
	}
	for _, topic := range topics {
		if r.blank != nil && len(r.blank) < maxNamed {
			r.blank[topic] = true
		}
	}
	return nil
}

// markBlankGroups is markBlank for the topics that the stream is about to begin.
func (rp *repairer) markBlankGroups(ctx context.Context, groups []group) error {
	r := rp.repair
	if r == nil || r.blank == nil || r.isApplying || r.response != nil {
		return nil
	}
	topics := make([]string, len(groups))
	for i := range groups {
		topics[i] = groups[i].topic
	}
	return rp.markBlank(ctx, topics)
}

// awaitFirstResponse is called when a connection has opened. It lets a new pull's patches find their values.
func (rp *repairer) awaitFirstResponse(ctx context.Context) {
	if r := rp.repair; r.isPending() && r.requests.beganAt.IsZero() {
		r.lostAt = later(r.lostAt, rp.conn.openedAt)
		rp.awaitResponse(ctx)
	}
}

// markLost follows a gap that has outdated no value with an ordinary one.
func (rp *repairer) markLost(ctx context.Context) error {
	r := rp.repair
	topics := []string{""}
	if !r.lost.isAll {
		topics = topics[:0]
		for topic := range r.lost.names {
			topics = append(topics, topic)
		}
	}
	for _, topic := range topics {
		if err := rp.gaps.outdate(ctx, topic, rp.position.holeHere(gapRestart)); err != nil {
			return err
		}
	}
	r.stage = marked
	rp.position.save()
	return nil
}

// noteWithheld is called before a patch is withheld. Its key must be marked, and stay so.
func (rp *repairer) noteWithheld(ctx context.Context, topic string, patch *sse.Event) error {
	if rp.repair.holdsPlace() {
		if err := rp.markLost(ctx); err != nil {
			return err
		}
	}
	rp.repair.noteStreamed(topic, patch, true)
	return nil
}

// noteIncrement is called before an event is published that may be only a part of its key's value. If it cannot wait
// for the response, that will not mend the rest.
func (rp *repairer) noteIncrement(ctx context.Context, e *sse.Event) error {
	if !rp.repair.holdsPlace() || rp.conn.message.hasSnapshot {
		return nil
	}
	setsKey := e.Key != "" && !e.Remove
	if rp.source.passesChanges() && setsKey {
		return rp.markLost(ctx)
	}
	return nil
}

// noteSnapshots is called with the outputs of a message that has a snapshot.
func (rp *repairer) noteSnapshots(outputs []Output) {
	r := rp.repair
	if !r.isPending() || r.isResending {
		return
	}
	for i := range outputs {
		topic := rp.scope.address(&outputs[i].Event)
		if outputs[i].Kind == OutputSnapshot && r.lost.has(topic) {
			r.streamed.of(topic).isRestated = true
		}
	}
}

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

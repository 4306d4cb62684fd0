package origin

import (
	"cmp"
	"context"
	"encoding/json"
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
// Between a gap that outdates no value and the differences, old values have no mark. So the pull saves no place
// meanwhile, and a successor finds the loss again. Since an origin may not repeat its own gap, a successor also
// requests a response if a log has such a gap.
//
// This file has the order of those steps. repair_request.go gets a response, and repair_apply.go commits it.

const (
	repairWait = 2 * time.Second // how long the stream waits for a response

	// The times from a request to its two rechecks. Many servers end a stream after 30 s, and the request
	// after that gap then saves the second.
	earlyRecheckAfter = 5 * time.Second
	recheckAfter      = 32 * time.Second
)

// A repair is what a pull knows about the losses that a response is to mend. It is nil without a SnapshotURL.
type repair struct {
	requests

	lost     topicSet  // the topics that the next response applies to
	lostAt   time.Time // a response must be newer
	streamed streamedKeys
	last     lastResponse
	response *response // it counts, and is not committed yet; nil = none

	stage       repairStage
	committed   int    // responses since the last loss; a skipped recheck counts too
	round       uint64 // of the last gap that outdated no value
	isApplying  bool
	isResending bool // repeats are being published again; see yieldToResponse

	hasStarted bool            // the pull has looked at its topics
	partial    []string        // those that were partial then, or that the last response has left so
	blank      map[string]bool // the topics that were marked for want of a first response; nil = none is wanted
	gapped     map[string]bool // topics without an event since a gap that outdated no value
}

type repairStage int

const (
	repaired   repairStage = iota
	deciding               // the loss has no gap yet
	unmarked               // its gap has outdated no value, and the differences are not committed
	marked                 // viewers see the loss until a response is committed
	rechecking             // one is committed, and another is due
)

// A topicSet has some topics of a feed, or all.
type topicSet struct {
	isAll bool
	names map[string]bool
}

// add takes "" for all.
func (s *topicSet) add(topic string) {
	switch {
	case topic == "" || len(s.names) == maxNamed:
		*s = topicSet{isAll: true}
	case s.names == nil:
		s.names = map[string]bool{topic: true}
	default:
		s.names[topic] = true
	}
}

func (s *topicSet) has(topic string) bool { return s.isAll || s.names[topic] }

func (s *Source) newRepair() *repair {
	if s.SnapshotURL == "" {
		return nil
	}
	return &repair{gapped: map[string]bool{}}
}

func (r *repair) isPending() bool { return r != nil && r.stage != repaired }

// holdsPlace reports whether the pull must not save its place.
func (r *repair) holdsPlace() bool { return r != nil && r.stage == unmarked }

// noteLoss asks for a response that is newer than a time. topic is "" for all.
func (r *repair) noteLoss(topic string, at time.Time) {
	r.lost.add(topic)
	r.streamed.forget(topic)
	r.lostAt = later(r.lostAt, at)
	r.committed = 0
	if r.response != nil && r.response.madeAt.Before(r.lostAt) {
		r.response = nil
	}
	r.requests.want(r.lostAt)
}

// noteGap is called for each ordinary gap. One that a response causes itself, another would cause again.
func (r *repair) noteGap(topic string, at time.Time) {
	if r == nil || r.isApplying {
		return
	}
	r.noteLoss(topic, at)
	isOnlyTopic := len(r.lost.names) == 1 && !r.lost.isAll
	if r.stage != unmarked || topic == "" || isOnlyTopic {
		r.stage = marked
	}
}

// repairLoss waits for a response. If that comes in time, it commits a gap that outdates no value.
func (p *pull) repairLoss(ctx context.Context, topic string, h hole) (isRepaired bool, err error) {
	r := p.repair
	if r == nil || r.isApplying || r.stage == marked || p.source.optional.gaps == nil {
		return false, nil
	}
	topic = cmp.Or(topic, p.scope.topic)
	hasGap := r.stage == unmarked && r.round == p.out.gaps.losses.round && r.lost.has(topic)
	r.noteLoss(topic, p.conn.lossTime())
	if r.stage != unmarked {
		r.stage = deciding
	}
	if !p.awaitResponse(ctx) {
		return false, nil
	}
	if p.omitsHeldKeys(ctx) {
		if r.stage == unmarked { // followRepair must mark the topics of the earlier loss too
			r.response = nil
		}
		return false, nil
	}
	r.stage, r.round = unmarked, p.out.gaps.losses.round
	if hasGap {
		return true, nil
	}
	topics, err := p.topicsToTell(ctx, topic)
	if err != nil {
		return true, err
	}
	h.effect = outdatesNone
	return true, p.out.gaps.gapIn(ctx, topics, h)
}

// topicsToTell returns the topics that get a gap which outdates no value. Like an ordinary one, it keeps no
// topic alive that nobody reads.
func (p *pull) topicsToTell(ctx context.Context, topic string) ([]string, error) {
	if topic != "" {
		return []string{topic}, nil
	}
	topics, err := p.scope.topicsWithReaders(ctx)
	if err != nil {
		return nil, err
	}
	written, err := p.scope.writtenTopics(ctx)
	for _, topic := range written {
		if !p.repair.gapped[topic] {
			topics = append(topics, topic)
		}
	}
	return topics, err
}

// noteTold is called when a topic has got a gap that is not an ordinary one.
func (r *repair) noteTold(topic string) {
	if len(r.gapped) == maxNamed {
		clear(r.gapped) // at worst, a topic gets a second gap
	}
	r.gapped[topic] = true
}

// startRepair is called before each connection. The first time, it asks for a response if the topics are
// empty or partial, and marks those that have never had an event.
func (p *pull) startRepair(ctx context.Context) error {
	r := p.repair
	if r == nil || r.hasStarted {
		return nil
	}
	p.source.recordRepair(nil)
	topics := p.scope.storedTopics(ctx, false)
	states, err := p.out.store.currentStates(ctx, topics)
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
	if !p.out.position.begun && !hasValues {
		r.blank = map[string]bool{}
		if blank, err = p.scope.topicsWithReaders(ctx); err != nil {
			return err
		}
	}
	if err := p.markBlank(ctx, blank); err != nil {
		return err
	}
	if !p.out.position.begun || !hasValues || len(r.partial)+len(blank) > 0 {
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
func (p *pull) markBlank(ctx context.Context, topics []string) error {
	r := p.repair
	var toMark []string
	for _, topic := range topics {
		if p.source.optional.gaps != nil && !r.blank[topic] && !p.scope.shares(ctx, topic) {
			toMark = append(toMark, topic)
		}
	}
	if err := p.out.gaps.gapIn(ctx, toMark, hole{effect: lacksKeys}); err != nil {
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
func (p *pull) markBlankGroups(ctx context.Context, groups []group) error {
	r := p.repair
	if r == nil || r.blank == nil || r.isApplying || r.response != nil {
		return nil
	}
	topics := make([]string, len(groups))
	for i := range groups {
		topics[i] = groups[i].topic
	}
	return p.markBlank(ctx, topics)
}

// awaitFirstResponse is called when a connection has opened. It lets a new pull's patches find their values.
func (p *pull) awaitFirstResponse(ctx context.Context) {
	if r := p.repair; r.isPending() && r.requests.beganAt.IsZero() {
		r.lostAt = later(r.lostAt, p.conn.openedAt)
		p.awaitResponse(ctx)
	}
}

// followRepair does what is due between two batches. It returns when to call it again, unless a request
// ends first; zero = never.
func (p *pull) followRepair(ctx context.Context) (time.Time, error) {
	r := p.repair
	if !r.isPending() {
		return time.Time{}, nil
	}
	select {
	case result := <-r.requests.results:
		p.takeResult(result)
	default:
	}
	if r.response != nil && !p.precedesResponse() {
		if err := p.applyResponse(ctx); err != nil {
			return time.Time{}, err
		}
	}
	if r.stage == deciding || r.stage == unmarked && r.response == nil { // a commit has failed, or a later loss has outdated the response
		if err := p.markLost(ctx); err != nil {
			return time.Time{}, err
		}
	}
	return p.requestIfDue(ctx), nil
}

// precedesResponse reports whether the queue has messages to commit before the response. They would take
// its values a step back. Patches and increments follow it, since they need its values.
func (p *pull) precedesResponse() bool {
	next, hasNext := p.conn.queue.Peek()
	needsValues := p.bases.merging || p.source.passesChanges()
	hasEarlier := hasNext && next.err == nil && !next.arrived.After(p.repair.response.arrived)
	return hasEarlier && !needsValues
}

// markLost follows a gap that has outdated no value with an ordinary one.
func (p *pull) markLost(ctx context.Context) error {
	r := p.repair
	topics := []string{""}
	if !r.lost.isAll {
		topics = topics[:0]
		for topic := range r.lost.names {
			topics = append(topics, topic)
		}
	}
	for _, topic := range topics {
		if err := p.out.gaps.outdate(ctx, topic, p.out.position.holeHere(gapRestart)); err != nil {
			return err
		}
	}
	r.stage = marked
	p.out.position.save()
	return nil
}

// streamedKeys has the keys that the stream has set or removed since a loss, hashed.
type streamedKeys struct {
	topics map[string]*streamedTopic
	count  int
}

type streamedTopic struct {
	keys       map[uint64]keyFate
	isRestated bool // the stream has had a snapshot, which says that there are no other keys
}

// A keyFate is what the stream has last done to a key.
type keyFate uint8

const (
	keySet keyFate = iota + 1
	keyRemoved
	keyWithheld
)

// forget takes "" for all topics.
func (s *streamedKeys) forget(topic string) {
	if topic == "" {
		*s = streamedKeys{}
	} else if t := s.topics[topic]; t != nil {
		s.count -= len(t.keys)
		delete(s.topics, topic)
	}
}

func (s *streamedKeys) of(topic string) *streamedTopic {
	if s.topics == nil {
		s.topics = map[string]*streamedTopic{}
	}
	if s.topics[topic] == nil {
		s.topics[topic] = &streamedTopic{keys: map[uint64]keyFate{}}
	}
	return s.topics[topic]
}

// noteStreamed is called with each event of the stream that is committed or withheld.
func (r *repair) noteStreamed(topic string, e *sse.Event, isWithheld bool) {
	if r == nil || r.isApplying || r.isResending {
		return
	}
	r.last.noteStreamed(topic, e)
	if !r.isPending() || !r.lost.has(topic) {
		return
	}
	if r.streamed.count >= maxOwnKeys { // a response that is newer than all of them will do
		r.streamed.forget("")
		r.noteLoss(topic, time.Now())
	}
	fate := keySet
	if isWithheld {
		fate = keyWithheld
	} else if e.Remove {
		fate = keyRemoved
	}
	t := r.streamed.of(topic)
	r.streamed.count -= len(t.keys)
	t.keys[hashKey(e.Key)] = fate
	r.streamed.count += len(t.keys)
}

// noteWithheld is called before a patch is withheld. Its key must be marked, and stay so.
func (p *pull) noteWithheld(ctx context.Context, topic string, patch *sse.Event) error {
	if p.repair.holdsPlace() {
		if err := p.markLost(ctx); err != nil {
			return err
		}
	}
	p.repair.noteStreamed(topic, patch, true)
	return nil
}

// noteIncrement is called before an event is published that may be only a part of its key's value. If it cannot wait
// for the response, that will not mend the rest.
func (p *pull) noteIncrement(ctx context.Context, e *sse.Event) error {
	if !p.repair.holdsPlace() || p.conn.message.hasSnapshot {
		return nil
	}
	setsKey := e.Key != "" && !e.Remove
	if p.source.passesChanges() && setsKey {
		return p.markLost(ctx)
	}
	return nil
}

// yieldToResponse lets a response replace what is committed until done is called. A repeat may be older than the loss.
func (r *repair) yieldToResponse() (done func()) {
	if r == nil {
		return func() {}
	}
	was := r.isResending
	r.isResending = true
	return func() { r.isResending = was }
}

// noteSnapshots is called with the outputs of a message that has a snapshot.
func (p *pull) noteSnapshots(outputs []Output) {
	r := p.repair
	if !r.isPending() || r.isResending {
		return
	}
	for i := range outputs {
		topic := p.scope.address(&outputs[i].Event)
		if outputs[i].Kind == OutputSnapshot && r.lost.has(topic) {
			r.streamed.of(topic).isRestated = true
		}
	}
}

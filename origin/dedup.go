package origin

import (
	"cmp"
	"context"
	"errors"
	"hash/maphash"
	"io"
	"time"

	"freshet/origin/internal/continuity"
	"freshet/origin/internal/health"
	"freshet/origin/internal/repeats"
	"freshet/origin/sse"
)

// A deduplicator recognizes the events that the relay has had before.
type deduplicator struct {
	source   *Source
	scope    *scope
	conn     *connState
	bases    *bases
	store    *stateReader
	position *position

	repeats        *repeats.Memory
	overlap        overlap
	lastID         string // of the newest event that had one, a repeat or not
	partial        string // if a commit failed for some topics: the last id of its events. Repeats can come until then
	sample         sample // of this connection
	previousSample sample // of the last one with events
}

// An overlap is the start of a connection, in which the origin may repeat events. Each connection has a new one.
type overlap struct {
	isOpen     bool                 // repeats can still come
	hasRepeats bool                 // some have come
	stored     map[string]storedLog // by topic; see mayBeStored

	// A new pull does not remember which events the origin is repeating; see isEcho.
	echoUntil time.Time // zero = it does
}

// beginOverlap is called when a connection is made.
func (dd *deduplicator) beginOverlap(resumed bool) {
	dd.repeats.Begin()
	dd.overlap = overlap{isOpen: true}
	if resumed && dd.repeats.IsEmpty() {
		dd.overlap.echoUntil = time.Now().Add(echoTime)
	}
}

// isRepeat reports whether an event is committed already and the origin has sent it again.
func (dd *deduplicator) isRepeat(topic string, e *sse.Event) bool {
	s := dd.source
	dd.lastID = cmp.Or(e.ID, dd.lastID)
	switch {
	case s.can.UniqueIDs && dd.repeats.Has(topic, e):
		return true
	case !s.can.Resume || !dd.overlap.isOpen:
		return false
	}
	if e.ID == dd.partial {
		dd.partial = ""
	}
	if dd.repeats.Known(topic, e, func() bool { return s.isLogged(topic, e) }) {
		dd.overlap.hasRepeats = true // the cursor stays: it is already after this event
		return true
	}
	if e.ID != "" { // otherwise it can be a greeting
		dd.repeats.Finish(topic)
		dd.overlap.isOpen = dd.partial != ""
	}
	return false
}

// isRepeating reports whether the origin has sent repeats, and may send more.
func (dd *deduplicator) isRepeating() bool { return dd.overlap.isOpen && dd.overlap.hasRepeats }

func (dd *deduplicator) noteFailedCommit() { dd.partial = dd.lastID }

// wouldRepeat is like isRepeat for an event right after a reconnect, and changes nothing.
func (dd *deduplicator) wouldRepeat(topic string, e *sse.Event) bool {
	log := dd.source.Log
	return dd.repeats.WouldKnow(topic, e, func() bool { return log != nil && log.Holds(topic, *e) })
}

// isLogged asks the Log about an event that may be a repeat. If it lacks the event, only the Sink can tell.
func (s *Source) isLogged(topic string, e *sse.Event) bool {
	if s.Log != nil && s.Log.Holds(topic, *e) {
		return true
	}
	if sink := s.optional.repeats; sink != nil {
		sink.ExpectRepeats(topic)
	}
	return false
}

// echoTime is how long after the start of a connection a message can be an echo. Later ones with the
// cursor's id are the origin's heartbeats.
const echoTime = 5 * time.Second

// isEcho reports whether a message seems to repeat what an earlier pull has published. Only the Sink can be
// sure and drop it, but it must not pass for a sign of life.
func (dd *deduplicator) isEcho(ctx context.Context, id, cursor string, outputs []Output) bool {
	isOld := id == cursor || dd.position.continuity.IsBehind()
	if !isOld || dd.overlap.echoUntil.IsZero() || dd.conn.arrived.After(dd.overlap.echoUntil) {
		return false
	}
	return dd.recognize(ctx, outputs, true) != continuity.New
}

// recognize says whether the relay has had a message's events before. It changes no topic, and drops nothing.
func (dd *deduplicator) recognize(ctx context.Context, outputs []Output, isInherited bool) continuity.Recognition {
	hasItems, mayBeKnown := false, false
	for i := range outputs {
		e := outputs[i].Event
		topic := dd.scope.address(&e)
		if outputs[i].Kind != OutputItem || e.Control() || topic == "" {
			continue
		}
		e.RepairUTF8()
		if dd.wouldRepeat(topic, &e) {
			return continuity.Repeat
		}
		hasItems = true
		isMerged := e.Key != "" && (dd.bases.merging || outputs[i].Merge) // the topic has other bytes
		mayBeKnown = mayBeKnown || isInherited && (isMerged || dd.mayBeStored(ctx, topic, e))
	}
	if hasItems && !mayBeKnown {
		return continuity.New
	}
	return continuity.Unsure
}

// A storedLog is what a topic has retained when an origin sends ids below an inherited cursor.
type storedLog struct {
	digests map[uint64]struct{}
	ids     []string // oldest first
}

// mayBeStored reports whether an earlier pull may have committed an event. It finds what the Log cannot: events of a
// topic that only other relays have, and mapped ones, whose ids from the origin only the topic's owner can compare.
func (dd *deduplicator) mayBeStored(ctx context.Context, topic string, e sse.Event) bool {
	log, isRead := dd.overlap.stored[topic]
	if !isRead && dd.source.Store != nil {
		log = dd.readStored(ctx, topic)
		if dd.overlap.stored == nil {
			dd.overlap.stored = map[string]storedLog{}
		}
		dd.overlap.stored[topic] = log
	}
	if _, isStored := log.digests[dd.storedDigest(e)]; isStored {
		return true
	}
	// Until a partition's branches are merged, this one can lack events before the cursor. With many topics, that
	// does not show: each ends before the cursor.
	return dd.scope.topic != "" && dd.position.continuity.IsBeyondLog(e.ID, log.ids)
}

// readStored returns an empty log if it cannot read the topic's, so that the ids count as fallen back.
func (dd *deduplicator) readStored(ctx context.Context, topic string) storedLog {
	state, err := dd.store.currentState(ctx, topic)
	if err != nil && ctx.Err() == nil { // the read may have waited for an owner that has been replaced
		state, err = dd.store.currentState(ctx, topic)
	}
	if err != nil && ctx.Err() == nil && dd.source.mayExplain("unread", "", explainEvery) {
		dd.scope.log.Warn("topic not read to recognize repeats", "error", err)
	}
	if err != nil || state.Log == nil {
		return storedLog{}
	}
	log := storedLog{digests: map[uint64]struct{}{}}
	for e := range state.Log {
		log.digests[dd.storedDigest(e)] = struct{}{}
		log.ids = append(log.ids, e.ID)
	}
	return log
}

// releaseStored frees the logs, unless the origin's ids are still below the cursor.
func (dd *deduplicator) releaseStored() {
	if !dd.position.continuity.IsBehind() {
		dd.overlap.stored = nil
	}
}

func (dd *deduplicator) storedDigest(e sse.Event) uint64 {
	if dd.source.maps() {
		e.ID = ""
	}
	return maphash.Comparable(digestSeed, [...]string{e.ID, e.Type, e.Key, string(e.Data)})
}

// maxCompared is how many events of a connection are compared with the previous one's.
const maxCompared = 256

// A sample stands for the first events that a connection has committed.
type sample struct {
	events int
	sum    uint64 // of their digests without ids, in any order
}

func (dd *deduplicator) addToSample(topic string, events []sse.Event) {
	for i := 0; i < len(events) && dd.sample.events < maxCompared; i++ {
		e := events[i]
		e.ID = ""
		dd.sample = sample{dd.sample.events + 1, dd.sample.sum + dd.repeats.Digest(topic, &e)}
	}
}

// progressOf judges a connection that resumed at a cursor, and has ended with err.
func (dd *deduplicator) progressOf(resumed string, err error) health.Progress {
	this, previous := dd.sample, dd.previousSample
	if dd.sample = (sample{}); this.events == 0 {
		return health.NoProgress
	}
	dd.previousSample = this
	_, isResponse := dd.source.transport.(HTTPStream)
	cursor := dd.position.continuity.Cursor()
	differs, moved := this != previous, cursor != resumed && continuity.Sendable(cursor)
	switch {
	case !isResponse || !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF):
	case differs && moved:
		return health.Advanced
	case differs && previous.events > 0 || moved:
		return health.Changed
	}
	return health.NoProgress
}

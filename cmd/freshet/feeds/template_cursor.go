package feeds

import (
	"context"
	"sync/atomic"
	"time"

	"freshet/origin"
	"freshet/relay/topic"
	"freshet/ringbuf"
)

// Mapped events get the relay's ids, so the log of such a template's topic does not say where to resume. Its pull
// records the cursor as a steady feed does: after the events up to there are committed, so that a successor may
// ask for some again but skips none. The records go into the topic's cursorLog. Without an id from the origin
// there are none, and only a pull that looks for a predecessor's record opens that log.
//
// Records have no fence. Each names the event that it follows, and counts only while the topic's log has all
// events after that one. So a late record, or one of a former topic with this name, cannot hide a loss.
// The successor's viewers therefore get a gap, even if the origin replays, when a snapshot or a gap has come since
// the last record, or when the topic has evicted events after it.

const (
	topicRecordKey   = "template"  // no view has this name
	topicRecordPause = time.Second // between two records of a topic, and the time for the last one
	maxTopicCursor   = 8 << 10     // bytes; no request carries a longer one
)

// A topicRecord is the data of an entry in a topic's cursor log, as JSON.
type topicRecord struct {
	Feed      string `json:"feed"`
	After     string `json:"after,omitempty"` // the id of the topic's newest event; "" = it had none
	Cursor    []byte `json:"cursor,omitempty"`
	Numbering string `json:"numbering,omitempty"`
}

func (r *topicRecord) body() []byte { return encodeRecord(topicRecordKey, r) }

func parseTopicRecord(body []byte) (topicRecord, bool) {
	return decodeRecord[topicRecord](topicRecordKey, body)
}

// needsTopicCursors reports whether a template's origin can resume, but not after the id of a published event.
func needsTopicCursors(source *origin.Source) bool {
	if source.ResumesFromEvents() {
		return false
	}
	if source.Transform != nil {
		if _, hasCursor := source.Transform.Uses(); hasCursor {
			return true
		}
	}
	return source.Transport == nil || source.Transport.Capabilities().Resume
}

// A topicCursor loads and records the cursor for one pull of a topic. A nil one ignores what it is told.
type topicCursor struct {
	// Static after construction.
	log         *cursorLog
	topics      *topic.Set
	feed, topic string
	moved       chan struct{} // capacity 1
	isBare      bool          // it records only until the first event

	// Owned by the goroutine of the pull.
	cursor string
	newest string // the id of the topic's newest event

	pending  atomic.Pointer[topicRecord] // nil = all is recorded
	hasEvent atomic.Bool                 // the pull has committed one
}

func newTopicCursor(log *cursorLog, topics *topic.Set, feed, topic string) *topicCursor {
	c := &topicCursor{log: log, topics: topics, feed: feed, topic: topic, moved: make(chan struct{}, 1)}
	c.newest, _ = topics.Newest(topic)
	return c
}

// load returns where an earlier pull has stopped, or zero. wasOpen says that the topic has had viewers since.
func (c *topicCursor) load(ctx context.Context, wasOpen bool) (from origin.Bookmark) {
	if c.newest == "" && !wasOpen {
		return origin.Bookmark{}
	}
	ctx, cancel := context.WithTimeout(ctx, logTimeout)
	defer cancel()
	retryUntil(ctx, func() (isKnown bool) {
		from, isKnown = c.read(ctx, wasOpen)
		return isKnown
	})
	c.cursor = from.Cursor
	return from
}

// read is one attempt of load. isKnown is false while a log is still coming to this relay.
func (c *topicCursor) read(ctx context.Context, wasOpen bool) (from origin.Bookmark, isKnown bool) {
	body, isKnown := c.log.newest(ctx, topicRecordKey)
	r, ok := parseTopicRecord(body)
	if !ok || r.Feed != c.feed || len(r.Cursor) == 0 {
		return from, isKnown
	}
	ring := c.topics.CompleteLog(c.topic)
	if ring == nil {
		return from, false
	}
	at, found := ring.Find(r.After)
	if r.After == "" && wasOpen && ring.Oldest().Seq() == 0 {
		at, found = ring.Oldest(), ringbuf.Known
	}
	if found != ringbuf.Known || isSuperseded(ring, at) {
		return from, found != ringbuf.Ahead
	}
	c.newest, _ = c.topics.Newest(c.topic)
	return origin.Bookmark{Place: origin.Place{Cursor: string(r.Cursor)}, Connected: true, Numbering: r.Numbering}, true
}

// isSuperseded reports whether the events after a record forbid resuming there. A snapshot does: its removals may be
// missing, and a template has no origin.Journal to learn them from. So does an event behind a gap: a release that
// records nothing may have pulled it, and the replay would bring older values.
func isSuperseded(ring *ringbuf.Ring, at ringbuf.Cursor) bool {
	for isBehindGap := false; ; {
		e, _, ok := ring.Step(&at)
		if !ok {
			return false
		}
		switch header := ringbuf.HeaderOf(e.Body); {
		case header.Op == ringbuf.OpControl:
			isBehindGap = true
		case isBehindGap || header.Mark == ringbuf.Replaces:
			return true
		}
	}
}

func (c *topicCursor) noteCommit(id string) {
	if c != nil {
		c.newest = id
	}
}

func (c *topicCursor) noteEvent() {
	if c != nil {
		c.hasEvent.Store(true)
	}
}

// isOver reports whether the topic's log now says where to resume.
func (c *topicCursor) isOver() bool { return c.isBare && c.hasEvent.Load() }

// isEventless reports whether the topic has had no event, as far as this relay knows.
func (c *topicCursor) isEventless() bool {
	return !c.hasEvent.Load() && lastEventTime(c.topics, c.topic).IsZero()
}

// noteBookmark ignores a cursor that has not moved, since the pull may be in the middle of a message.
func (c *topicCursor) noteBookmark(b origin.Bookmark) {
	if len(b.Cursor) > maxTopicCursor {
		b.Cursor = ""
	}
	if c == nil || b.Cursor == c.cursor || c.isOver() {
		return
	}
	c.cursor = b.Cursor
	c.pending.Store(&topicRecord{Feed: c.feed, After: c.newest, Cursor: []byte(b.Cursor), Numbering: b.Numbering})
	c.wake()
}

func (c *topicCursor) wake() {
	select {
	case c.moved <- struct{}{}:
	default:
	}
}

// startRecording records the cursor as it moves. stop records its last place.
func (c *topicCursor) startRecording(ctx context.Context) (stop func()) {
	recording, cancel := context.WithCancel(ctx)
	over := make(chan struct{})
	go func() {
		defer close(over)
		c.recordMoves(recording)
	}()
	return func() {
		cancel()
		<-over
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), topicRecordPause)
		defer cancel()
		c.record(last)
	}
}

func (c *topicCursor) recordMoves(ctx context.Context) {
	// Delay an empty topic's first record: most get an event soon, and then do not count for eventlessPerDay.
	eventlessFrom := time.Now().Add(topicRecordPause)
	defer time.AfterFunc(topicRecordPause, c.wake).Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.moved:
		}
		isDelayed := time.Now().Before(eventlessFrom) && c.isEventless()
		if isDelayed || c.pending.Load() == nil {
			continue
		}
		c.record(ctx)
		select {
		case <-ctx.Done():
			return
		case <-time.After(topicRecordPause):
		}
	}
}

// record commits the pending record. After an error it stays pending.
func (c *topicCursor) record(ctx context.Context) {
	r := c.pending.Load()
	if r == nil || c.isOver() || !c.isAdmitted(ctx) {
		return
	}
	if err := c.log.commit(ctx, r.body()); err != nil {
		c.wake()
		return
	}
	c.pending.CompareAndSwap(r, nil)
}

// isAdmitted applies eventlessPerDay.
func (c *topicCursor) isAdmitted(ctx context.Context) bool {
	if !c.isEventless() {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, silenceLoadTimeout)
	defer cancel()
	c.log.newest(ctx, topicRecordKey) // a log that has records is admitted
	return c.log.admit()
}

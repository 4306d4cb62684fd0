package feeds

import (
	"context"
	"sync/atomic"
	"time"

	"freshet/origin"
)

// Where events keep the origin's ids, a topic's log says where to resume, but only from its first event on. Until
// then, a topicCursor records the ids that come without one.

// bareIDs is the additional state of such a topicCursor.
type bareIDs struct {
	from     time.Time // a pull that goes on writes no record before, since most topics have an event by then
	hasEvent atomic.Bool
}

// isOver reports whether the topic has had an event, so that its log says where to resume. b may be nil.
func (b *bareIDs) isOver() bool { return b != nil && b.hasEvent.Load() }

// allowsRecord reports whether a record may be written to a log. b may be nil.
func (b *bareIDs) allowsRecord(ctx context.Context, log *cursorLog) bool {
	if b == nil {
		return true
	}
	if b.isOver() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, silenceLoadTimeout)
	defer cancel()
	log.newest(ctx, topicRecordKey) // a log that has records is admitted
	return log.admit()
}

// needsBareIDs reports whether a topic would resume after its last event, but has had none.
func (d *demand) needsBareIDs(source *origin.Source, topic string) bool {
	if !source.ResumesFromEvents() {
		return false
	}
	if ring := d.logs.CompleteLog(topic); ring != nil {
		return ring.LastEvent().IsZero()
	}
	newest, _ := d.logs.Newest(topic)
	return newest == ""
}

// loadBareID gives a pull its topicCursor, and returns where it resumes. viewers has the first viewer's id, if
// the topic's log cannot serve that.
func (d *demand) loadBareID(p *topicPull, log *cursorLog, topic string, viewers origin.Bookmark, wasOpen bool) origin.Bookmark {
	p.cursor = newTopicCursor(log, d.logs, p.source.Name, topic)
	p.cursor.bare = &bareIDs{from: time.Now().Add(topicRecordPause)}
	if _, isPosition := relayPosition(viewers.Cursor); viewers.Cursor != "" && !isPosition {
		return viewers // an id of the origin, which may be older than the record
	}
	ctx, cancel := context.WithTimeout(p.ctx, silenceLoadTimeout)
	defer cancel()
	recorded := p.cursor.load(ctx, wasOpen)
	if recorded.Cursor == "" || !d.lastEvent(topic).IsZero() { // the log may have come meanwhile
		return viewers
	}
	return recorded
}

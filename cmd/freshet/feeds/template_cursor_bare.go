package feeds

import (
	"context"

	"freshet/origin"
)

// Where events keep the origin's ids, a topic's log says where to resume, but only from its first event on. Until
// then, a topicCursor records the ids that come without one.

// needsBareIDs reports whether a topic would resume after its last event, but has had none.
func (ts *templates) needsBareIDs(source *origin.Source, topic string) bool {
	if !source.ResumesFromEvents() {
		return false
	}
	if ring := ts.logs.CompleteLog(topic); ring != nil {
		return ring.LastEvent().IsZero()
	}
	newest, _ := ts.logs.Newest(topic)
	return newest == ""
}

// loadBareID gives a pull its topicCursor, and returns where it resumes. viewers has the first viewer's id, if
// the topic's log cannot serve that.
func (ts *templates) loadBareID(p *topicPull, log *cursorLog, topic string, viewers origin.Bookmark, wasOpen bool) origin.Bookmark {
	p.cursor = newTopicCursor(log, ts.logs, p.source.Name, topic)
	p.cursor.isBare = true
	if _, isPosition := relayPosition(viewers.Cursor); viewers.Cursor != "" && !isPosition {
		return viewers // an id of the origin, which may be older than the record
	}
	ctx, cancel := context.WithTimeout(p.ctx, silenceLoadTimeout)
	defer cancel()
	recorded := p.cursor.load(ctx, wasOpen)
	if recorded.Cursor == "" || !lastEventTime(ts.logs, topic).IsZero() { // the log may have come meanwhile
		return viewers
	}
	return recorded
}

package feeds

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"freshet/cluster"
	"freshet/origin"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

// A topicPull is one pull of a topic, under one epoch.
type topicPull struct {
	committer
	source *origin.Source
	ctx    context.Context
	ended  chan struct{} // closed when the pull has ended
	cursor *topicCursor  // nil = the source needs none; owned by the goroutine of the pull

	silence *topicSilence // nil = the source has no event_timeout
}

func (p *topicPull) hasEnded() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// pull pulls a topic until it is stopped, or the origin refuses or ends the topic. It returns the status for the relays
// that want the topic.
func (ts *templates) pull(t *templateTopic, p *topicPull) (status int) {
	if p.ctx.Err() != nil {
		return 0
	}
	ts.learnWaits()
	newest, _ := ts.logs.Newest(t.name)
	ts.mu.Lock()
	viewersID, open := t.id, t.open
	t.begun = newest != ""
	ts.mu.Unlock()
	if newest != "" { // the log serves the viewer
		viewersID = ""
	}
	records := newCursorLog(ts.cursors, t.name, ts.eventless)
	defer records.close()
	at := ts.loadBookmark(p, records, t.name, viewersID, open)
	if p.cursor != nil {
		defer p.cursor.startRecording(p.ctx)()
	}
	pulled := scope{p.source.Name, t.name}
	var downSince time.Time
	if p.source.EventTimeout > 0 {
		p.silence = &topicSilence{silenceRecorder: silenceRecorder{log: records}}
		at.LastEvent, downSince = ts.timeoutStart(p, pulled, open)
		if newest == "" { // an empty topic would be dropped between two polls
			defer ts.cursors.Hold(sse.LogName(t.name)).Release()
		}
	}
	if p.ctx.Err() != nil { // what was loaded may be incomplete
		return 0
	}
	ts.feeds.outages.set(false, pulled)
	defer ts.feeds.outages.forget(pulled)
	if !downSince.IsZero() {
		ts.feeds.outages.downSince(downSince, pulled)
	}
	ts.feeds.metrics.topics.Inc()
	defer ts.feeds.metrics.topics.Dec()
	open, err := ts.followOrigin(t, p, at, open)
	return ts.finishPull(p, t.name, open, err)
}

// loadBookmark returns where a pull resumes, and gives it a topicCursor if it needs one.
func (ts *templates) loadBookmark(p *topicPull, records *cursorLog, topic, viewersID string, wasOpen bool) origin.Bookmark {
	if sse.UsableID(viewersID) && p.source.ResumesFromEvents() {
		ts.node.SetOriginID(topic, viewersID)
	}
	// A viewer who has seen the topic empty is owed all its events, and no log can tell that some are missing.
	if at, ok := relayPosition(viewersID); ok && at.Seq == 0 {
		wasOpen = true
	}
	viewers := origin.Bookmark{Place: origin.Place{Cursor: viewersID}}
	switch {
	case needsTopicCursors(p.source):
		p.cursor = newTopicCursor(records, ts.logs, p.source.Name, topic)
		if recorded := p.cursor.load(p.ctx, wasOpen); recorded.Connected {
			return recorded
		}
	case ts.needsBareIDs(p.source, topic):
		return ts.loadBareID(p, records, topic, viewers, wasOpen)
	case p.source.ResumesFromEvents():
		return viewers
	}
	return origin.Bookmark{Connected: wasOpen}
}

// relayPosition parses an id that a relay has made. An origin's id can have the same form, as in a Redis stream,
// but then its epoch is before the first release, or after this century. A relay's can be years ahead of the clock.
func relayPosition(id string) (at ringbuf.Position, ok bool) {
	at, err := ringbuf.ParsePosition(id)
	year := time.Unix(int64(at.Epoch>>ringbuf.RandomBits), 0).Year()
	earliest := min(2026, time.Now().Year()-1) // the clock may be wrong
	return at, err == nil && earliest <= year && year < 2100
}

// followOrigin runs the pull's source. Once the topic is open and shows its mark, if it has one, it answers the
// relays that wait.
func (ts *templates) followOrigin(t *templateTopic, p *topicPull, at origin.Bookmark, wasOpen bool) (open bool, err error) {
	open = wasOpen
	pulled := scope{p.source.Name, t.name}
	// The callback must not block. A refusal or an end must not overtake its answer.
	var opening sync.WaitGroup
	err = p.source.FollowFrom(p.ctx, t.name, at, wasOpen, func() {
		ts.mu.Lock()
		defer ts.mu.Unlock()
		open = true
		mayBeMarked := p.silence.isLoading() || ts.feeds.outages.isMarked(pulled)
		if t.open || !mayBeMarked {
			ts.answerOpen(t, p)
			return
		}
		opening.Go(func() {
			p.silence.awaitLoad()
			ts.feeds.outages.awaitShown(p.ctx, pulled)
			ts.mu.Lock()
			defer ts.mu.Unlock()
			ts.answerOpen(t, p)
		})
	})
	opening.Wait()
	return open, err
}

// finishPull turns the result of followOrigin into a status. It ends the topic if the origin has.
func (ts *templates) finishPull(p *topicPull, topic string, open bool, err error) (status int) {
	var answer *origin.StatusError
	switch {
	case p.ctx.Err() != nil:
		return 0
	case errors.As(err, &answer) && answer.Status == http.StatusNoContent:
		if err := ts.node.End(p.ctx, topic); err != nil {
			return http.StatusServiceUnavailable
		}
		if !lastEventTime(ts.logs, topic).IsZero() { // viewers may lack some events, and the log tells them of the end
			return cluster.SourceOpen
		}
		return answer.Status
	case errors.As(err, &answer):
		return answer.Status
	case errors.Is(err, origin.ErrMaxPulls):
		return cluster.SourceFull
	case errors.Is(err, origin.ErrMissRate):
		return cluster.SourceRate
	case err != nil:
		return http.StatusServiceUnavailable
	case open:
		return cluster.SourceOpen
	}
	return cluster.SourceNone
}

// commit implements relay.CommitFeed.
func (ts *templates) commit(ctx context.Context, topic string, events []ringbuf.Entry, gap bool) (id string, err error) {
	ts.mu.Lock()
	t := ts.topics[topic] // it exists while it is pulled
	t.begun = true
	pull := t.active
	ts.mu.Unlock()
	id, err = pull.commit(ctx, topic, events, gap)
	if err == nil {
		pull.cursor.noteCommit(id)
	}
	if err == nil && !gap {
		pull.cursor.noteEvent()
		pull.silence.noteEvent()
	}
	return id, err
}

// activePull returns the pull of a topic, for the callbacks of its source.
func (ts *templates) activePull(topic string) *topicPull {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return ts.topics[topic].active
}

// Holds implements origin.Log.
func (ts *templates) Holds(topic string, e sse.Event) bool { return ts.logs.Holds(topic, e) }

// ExpectRepeats is an optional method of origin.Sink.
func (ts *templates) ExpectRepeats(topic string) { ts.activePull(topic).expectRepeats() }

// Newest implements origin.Log.
func (ts *templates) Newest(topic string) (id string, given bool) { return ts.logs.Newest(topic) }

package origin

import (
	"bytes"
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"

	"golang.org/x/time/rate"

	"freshet/origin/internal/feedstate"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

// A stream with from=state may break anywhere within the state. Its events come in the order of the log, so
// either the log has all that follows the client's last id, or the client gets a gap and the whole state.

// feedWarnings limits what a Feed logs.
type feedWarnings struct {
	isStateRead       atomic.Bool // until then, evicted keys concern nobody
	eviction, noFlush rate.Sometimes
}

func (w *feedWarnings) warnOfEviction() {
	if !w.isStateRead.Load() {
		return
	}
	w.eviction.Do(func() {
		slog.Warn("freshet: a Feed evicted its oldest keys, which from=state now omits; remove keys or end topics that are over",
			"max_keys", feedstate.MaxKeys, "max_bytes", feedstate.MaxBytes)
	})
}

// resumeID returns the id for a control event at the cursor. If the state follows, that is the start of the log.
func (s *feedStream) resumeID() string {
	if s.wantsState {
		return s.ring.Before(ringbuf.Cursor{}).String()
	}
	return s.ring.Before(s.cursor).String()
}

// loadState fills the backlog, and moves the cursor to the end of the log. Of the events that the cursor
// passes, it keeps those that the state does not cover, such as events without a key and the ends of topics.
func (s *feedStream) loadState() {
	f := s.feed
	f.warnings.isStateRead.Store(true)
	f.mu.Lock()
	s.backlog = f.state.Events(s.topic)
	for {
		e, lost, ok := s.ring.Step(&s.cursor)
		if !ok && lost == 0 {
			break
		}
		if ok && s.wants(e.Body) && !f.state.Has(topicAndKey(e.Body)) {
			s.backlog = append(s.backlog, &feedstate.Event{At: e.At, ID: s.ring.ID(e.At), Body: e.Body})
		}
	}
	hasEvicted := f.state.Evicted() > 0
	partial := f.state.Partial(s.topic)
	f.mu.Unlock()

	if hasEvicted {
		f.warnings.warnOfEviction()
	}
	slices.SortFunc(s.backlog, func(a, b *feedstate.Event) int { return cmp.Compare(a.At.Seq, b.At.Seq) })
	s.markPartial(partial)
	if len(s.backlog) == 0 {
		s.endBacklog(0)
	}
}

// markPartial adds a gap for each topic to the end of the backlog: a relay marks only values that precede a
// gap. A client that resumes within the log would miss those gaps, so they follow the older events too.
func (s *feedStream) markPartial(topics []string) {
	var gaps []*feedstate.Event
	for _, topic := range topics {
		gap := ringbuf.Gap{Topic: topic, Reason: ringbuf.GapOrigin, Partial: true}
		body := fmt.Appendf(nil, "event: %s\ndata: %s\n", sse.TypeGap, gap.JSON())
		if topic != "" {
			body = append([]byte(topicField+topic+"\n"), body...)
		}
		gaps = append(gaps, &feedstate.Event{Body: body})
	}
	logStart := s.ring.Before(s.ring.Oldest()).Seq
	resumable := slices.IndexFunc(s.backlog, func(e *feedstate.Event) bool { return e.At.Seq >= logStart })
	if resumable > 0 {
		s.backlog = slices.Insert(s.backlog, resumable, gaps...)
	}
	s.backlog = append(s.backlog, gaps...)
}

// addFromBacklog moves one event to the buffer, and reports whether it ends the stream.
func (s *feedStream) addFromBacklog() (isOver bool) {
	e := s.backlog[0]
	s.backlog = s.backlog[1:]
	id := e.ID
	if logged, ok := s.ring.Lookup(id); ok && logged.At != e.At {
		id = e.At.String() // a later event has reused the id, and a client would resume after that one
	}
	s.buf = append(s.buf, e.Body...)
	if e.ID != "" { // a gap has none
		s.buf = sse.AppendID(s.buf, id)
	}
	s.buf = append(s.buf, '\n')
	isOver = s.ends(e.Body)
	if len(s.backlog) == 0 && !isOver {
		s.endBacklog(e.At.Seq)
	}
	return isOver
}

// endBacklog moves the client's id from the last event sent to the cursor, so that a reconnect is no gap.
func (s *feedStream) endBacklog(lastSeq uint64) {
	s.backlog = nil
	head := s.ring.Before(s.cursor)
	if head.Seq != lastSeq {
		s.buf = append(sse.AppendID(s.buf, head.String()), '\n')
	}
}

// topicAndKey reads those fields from a body in the log.
func topicAndKey(body []byte) (topic, key string) {
	for line := range bytes.Lines(body) {
		name, value, _ := bytes.Cut(line[:len(line)-1], []byte(": "))
		switch string(name) {
		case "topic":
			topic = string(value)
		case "key":
			key = string(value)
		case "data":
			return topic, key
		}
	}
	return topic, key
}

package origin

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"time"

	"freshet/origin/internal/feedstate"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

// ServeHTTP serves the feed, or one topic of it: that of the path value {topic}, else that of the query.
func (f *Feed) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.setUp()
	w.Header().Set("Cache-Control", "no-store, no-transform, private") // some CDNs obey only private
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.Header().Set("Allow", "GET, HEAD")
		http.Error(w, "a feed is read with GET", http.StatusMethodNotAllowed)
		return
	}
	s, err := f.newStream(w, r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if f.hasEnded(s.topic) && !s.replays() {
		w.WriteHeader(http.StatusNoContent) // tells an EventSource to stop
		return
	}
	select {
	case f.places <- struct{}{}:
		defer func() { <-f.places }()
	default:
		s.refuse(r)
		return
	}
	select {
	case <-f.closed:
		s.refuse(r)
		return
	default:
	}
	if r.Method == http.MethodGet && !canFlush(w) {
		const problem = "a Feed cannot stream, because middleware hides Flush; give its ResponseWriter an Unwrap method"
		f.warnings.noFlush.Do(func() { slog.Error("freshet: "+problem, "writer", fmt.Sprintf("%T", w)) })
		http.Error(w, problem, http.StatusInternalServerError)
		return
	}
	s.header()
	if r.Method == http.MethodHead {
		return
	}
	s.serve(r)
}

// canFlush reports whether an http.ResponseController can flush w. Trying it would send the header.
func canFlush(w http.ResponseWriter) bool {
	switch w := w.(type) {
	case http.Flusher, interface{ FlushError() error }:
		return true
	case interface{ Unwrap() http.ResponseWriter }:
		return canFlush(w.Unwrap())
	}
	return false
}

// A feedStream is one client's stream. It belongs to the goroutine of the request.
type feedStream struct {
	feed    *Feed
	ring    *ringbuf.Ring
	w       http.ResponseWriter
	control *http.ResponseController
	topic   string            // "" = all
	lead    []byte            // the line with which the topic's events begin
	cursor  ringbuf.Cursor    // its place in the log
	resume  string            // the id it came with; "" = none
	missed  ringbuf.GapReason // the reason of the gap after that id; "" = no gap
	more    feedWaker
	buf     []byte

	wantsState bool               // it has from=state
	backlog    []*feedstate.Event // to send before the events at the cursor
}

type feedWaker chan struct{}

// Wake tells the stream that there are new events.
func (w feedWaker) Wake() {
	select {
	case w <- struct{}{}:
	default:
	}
}

// feedChunk is how much is written at once.
const feedChunk = 32 << 10

func (f *Feed) newStream(w http.ResponseWriter, r *http.Request) (*feedStream, error) {
	query := r.URL.Query()
	s := &feedStream{feed: f, ring: f.ring, w: w, control: http.NewResponseController(w), more: make(feedWaker, 1)}
	if s.topic = r.PathValue("topic"); s.topic == "" {
		s.topic = query.Get("topic")
	}
	if s.topic != "" {
		if _, err := sse.ParseTopic(s.topic); err != nil {
			return nil, err
		}
		s.lead = []byte(topicField + s.topic + "\n")
	}
	s.wantsState = query.Get("from") == "state"
	f.ring.Expire(time.Now())
	for _, id := range []string{r.Header.Get("Last-Event-ID"), query.Get("last_event_id"), query.Get("lastEventId")} {
		if s.resume = id; id != "" {
			break
		}
	}
	if s.resume == "" {
		var err error
		s.cursor, err = s.from(query.Get("from"))
		return s, err
	}
	if err := (sse.Event{ID: s.resume}).Validate(); err != nil {
		return nil, err
	}
	var found ringbuf.Found
	switch s.cursor, found = f.ring.Find(s.resume); found {
	case ringbuf.Evicted:
		s.missed = ringbuf.GapEvicted
	case ringbuf.Unknown, ringbuf.Ahead:
		s.missed = ringbuf.GapUnknown
	}
	return s, nil
}

// from returns where a stream without an id begins.
func (s *feedStream) from(text string) (ringbuf.Cursor, error) {
	switch {
	case text == "" || text == "live" || text == "state":
		return s.ring.Latest(), nil
	case text == "oldest":
		return s.ring.Oldest(), nil
	case strings.HasPrefix(text, "-"):
		if n, err := strconv.Atoi(text[1:]); err == nil && n >= 0 {
			return s.last(n), nil
		}
	default:
		if t, err := time.Parse(time.RFC3339, text); err == nil {
			return s.ring.Since(t), nil
		}
	}
	return ringbuf.Cursor{}, fmt.Errorf("from is %q; it can be live, state, oldest, -N (the last N), or a time as 2006-01-02T15:04:05Z", text)
}

// last returns the place before the newest n events of the stream.
func (s *feedStream) last(n int) ringbuf.Cursor {
	if s.lead == nil {
		return s.ring.Last(n)
	}
	var places []ringbuf.Cursor // before each event of the topic
	for at := s.ring.Oldest(); ; {
		before := at
		e, lost, ok := s.ring.Step(&at)
		switch {
		case ok && s.wants(e.Body) && !s.ends(e.Body):
			places = append(places, before)
		case !ok && lost == 0:
			places = append(places, before) // after the newest
			return places[max(0, len(places)-1-n)]
		}
	}
}

// replays reports whether the log has something for the client, or the client has missed something.
func (s *feedStream) replays() bool {
	if s.missed != "" {
		return true
	}
	for at, ok := s.cursor, true; ok; {
		var e ringbuf.Event
		var lost uint64
		if e, lost, ok = s.ring.Step(&at); lost > 0 || ok && s.wants(e.Body) {
			return true
		}
	}
	return false
}

func (s *feedStream) header() {
	h := s.w.Header()
	h.Set("Content-Type", "text/event-stream")
	h.Set("X-Accel-Buffering", "no")
	s.w.WriteHeader(http.StatusOK)
}

// refuse tells a client to come back later. An EventSource gets status 200, since any other status would stop it for
// ever.
func (s *feedStream) refuse(r *http.Request) {
	if !strings.Contains(r.Header.Get("Accept"), "text/event-stream") {
		s.w.Header().Set("Retry-After", strconv.Itoa(int(s.retry()/time.Second)+1))
		http.Error(s.w, "no more streams at the moment", http.StatusServiceUnavailable)
		return
	}
	s.header()
	_, _ = s.w.Write(sse.AppendRetry(nil, s.retry()))
}

// retry returns a different time for each client, so that they do not all return at once.
func (s *feedStream) retry() time.Duration {
	base := s.feed.Retry
	return base + rand.N(base)
}

var errStreamEnded = errors.New("the feed has ended")

// serve writes the stream until the client is gone or the topic has ended.
func (s *feedStream) serve(r *http.Request) {
	defer s.ring.Watch(s.more)()
	defer s.limitWrites() // net/http writes the end of the answer
	s.open()
	if err := s.flush(); err != nil {
		return
	}
	heartbeat := time.NewTimer(s.feed.Heartbeat)
	defer heartbeat.Stop()
	for {
		ended := s.feed.hasEnded(s.topic) // check this first: then the log already has the end
		sent, err := s.advance()
		if err != nil {
			return
		}
		if sent {
			heartbeat.Reset(s.feed.Heartbeat)
			continue
		}
		if ended { // and the end is evicted from the log
			s.event(sse.Event{Type: sse.TypeEnd, ID: s.ring.Before(s.cursor).String()})
			_ = s.flush()
			return
		}
		_ = s.control.SetWriteDeadline(time.Time{}) // over HTTP/2 it would end the stream though nothing is being written
		select {
		case <-s.more:
		case <-heartbeat.C:
			s.buf = sse.AppendComment(s.buf, "")
			if err := s.flush(); err != nil {
				return
			}
			heartbeat.Reset(s.feed.Heartbeat)
		case <-r.Context().Done():
			return
		case <-s.feed.closed:
			return
		}
	}
}

// open writes the first block of a stream. Its id is the client's place, so that the client can resume even if the
// stream breaks off before the first event.
func (s *feedStream) open() {
	id := s.resume
	if id == "" {
		id = s.resumeID()
	}
	s.buf = sse.AppendRetry(s.buf, s.retry())
	s.event(sse.Event{Type: sse.TypeOpen, ID: id})
	if s.missed != "" {
		s.gap(s.missed)
	}
	continues := s.resume != "" && s.missed == ""
	if s.wantsState && !continues {
		s.loadState()
	}
}

// gap writes that events are missing before the place where the stream continues.
func (s *feedStream) gap(reason ringbuf.GapReason) {
	before := s.ring.Before(s.cursor)
	next := ringbuf.Position{Epoch: before.Epoch, Seq: before.Seq + 1}
	gap := ringbuf.Gap{Topic: s.topic, LastEventID: s.resume, OldestID: s.ring.ID(next), Reason: reason}
	s.event(sse.Event{Type: sse.TypeGap, Data: gap.JSON(), ID: s.resumeID()})
}

// event adds a control event. Its fields are valid.
func (s *feedStream) event(e sse.Event) {
	var err error
	if s.buf, err = e.Append(s.buf); err != nil {
		panic(err)
	}
}

// advance writes the next events of the log, and reports whether there were any. It returns an error when the stream is
// over.
func (s *feedStream) advance() (bool, error) {
	over := false
	for len(s.buf) < feedChunk && !over {
		if len(s.backlog) > 0 {
			over = s.addFromBacklog()
			continue
		}
		e, lost, ok := s.ring.Step(&s.cursor)
		if lost > 0 && s.wantsState {
			s.gap(ringbuf.GapLapped)
			s.loadState()
			break
		}
		if lost > 0 { // the client is too slow, and continues live
			s.cursor = s.ring.Latest()
			s.gap(ringbuf.GapLapped)
			break
		}
		if !ok {
			break
		}
		if s.wants(e.Body) {
			s.buf = append(s.buf, e.Wire...)
			over = s.ends(e.Body)
		}
	}
	if len(s.buf) == 0 {
		return false, nil
	}
	err := s.flush()
	if err == nil && over {
		err = errStreamEnded
	}
	return true, err
}

// wants reports whether an event belongs to the stream: an event of its topic, or the end of the whole feed.
func (s *feedStream) wants(body []byte) bool {
	return s.lead == nil || bytes.HasPrefix(body, s.lead) || bytes.HasPrefix(body, endLine)
}

// ends reports whether an event of the stream ends it.
func (s *feedStream) ends(body []byte) bool {
	return bytes.HasPrefix(bytes.TrimPrefix(body, s.lead), endLine)
}

var endLine = []byte("event: " + sse.TypeEnd + "\n")

// limitWrites gives the client Stall to take what is written next.
func (s *feedStream) limitWrites() {
	// Ignore the error: a ResponseWriter without deadlines limits writes in another way.
	_ = s.control.SetWriteDeadline(time.Now().Add(s.feed.Stall))
}

// flush writes the buffer. If the client takes nothing for Stall, it returns an error.
func (s *feedStream) flush() error {
	s.limitWrites()
	_, err := s.w.Write(s.buf)
	s.buf = s.buf[:0]
	if err != nil {
		return err
	}
	return s.control.Flush()
}

package origin

import (
	"fmt"
	"sync"
	"time"

	"freshet/origin/internal/feedstate"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

// With a Feed, an origin service serves its events itself: to relays, which pull them with a Source, or to browsers
// while there is no relay. It is an http.Handler; mount it where you like:
//
//	http.Handle("GET /events", feed)            // all topics, or ?topic=
//	http.Handle("GET /events/{topic...}", feed) // one topic each, but all topics at /events/
//
// A stream of all topics names each event's topic in a topic field, as a Source with a Prefix expects. All topics share
// one log, one order and one sequence of ids, so a client can resume from any id that it saw: with Last-Event-ID, or
// last_event_id in the query. Otherwise it begins live, or where from= says (live, oldest, -N, or a time). If events
// are missing for a client, it gets a freshet.gap event.
//
// With from=state, a client gets each key's newest event, removals included, at its start and after a gap. For that
// the Feed keeps up to 100,000 keys and 32 MiB beyond its log, until their topic ends. Then it evicts the oldest
// removals, and then the oldest values, with a warning to slog's default logger if a client has asked for the state.
// The state of a topic that has lost values ends with a freshet.gap, so that a relay marks it partial.
//
// Middleware must pass Flush on, or have Unwrap: see http.ResponseController. Otherwise the response is a 500.
//
// The zero value works. Fields must not change after the first use.
type Feed struct {
	// Limits of the log.

	Events int           // 0 = 4,096
	Bytes  int           // 0 = 1 MiB
	Age    time.Duration // 0 = 24 h

	// MaxEvent is the largest event, in bytes. 0 = 256 KiB.
	MaxEvent int
	// After Heartbeat without an event, a client gets a comment. 0 = 15 s.
	Heartbeat time.Duration
	// If a client takes no byte for Stall, its stream is closed. 0 = 30 s.
	Stall time.Duration
	// Retry is the shortest time after which clients are told to come back; the longest is twice that. 0 = 2 s.
	Retry time.Duration
	// MaxStreams is the most streams at once. Further clients are told to come back later. 0 = 1,000.
	MaxStreams int

	once   sync.Once
	ring   *ringbuf.Ring
	places chan struct{} // holds a token for each stream
	closed chan struct{} // closed by Close
	close  sync.Once

	warnings feedWarnings

	// mu guards all below, and appends to the ring.
	mu    sync.Mutex
	ended map[string]bool // the topics that have ended, "" for all
	state feedstate.State
}

func (f *Feed) setUp() {
	f.once.Do(func() {
		def(&f.Events, 4096)
		def(&f.Bytes, 1<<20)
		def(&f.Age, 24*time.Hour)
		def(&f.MaxEvent, sse.DefaultMaxEvent)
		def(&f.Heartbeat, streamHeartbeat)
		def(&f.Stall, 30*time.Second)
		def(&f.Retry, 2*time.Second)
		def(&f.MaxStreams, 1000)
		// This epoch is new for each run of the service. So the positions of an earlier run are not mistaken for this
		// one's.
		epoch := uint64(time.Now().UnixMilli())
		f.ring = ringbuf.New(ringbuf.Limits{Events: f.Events, Bytes: f.Bytes, Age: f.Age}, ringbuf.Position{Epoch: epoch})
		f.places = make(chan struct{}, f.MaxStreams)
		f.closed = make(chan struct{})
		f.ended = make(map[string]bool)
		f.warnings.eviction.Interval = time.Minute
		f.warnings.noFlush.Interval = time.Minute
	})
}

// Append adds an event to the feed and returns its id: e.ID if a client can send that back and it is not in the log
// already, else one that the log makes. The topic can be "" in a feed that has only one. Errors name the invalid field.
func (f *Feed) Append(topic string, e Event) (id string, err error) {
	f.setUp()
	if err := e.Validate(); err != nil {
		return "", err
	}
	if n := len(e.ID) + len(e.Type) + len(e.Key) + len(topic) + len(e.Data); n > f.MaxEvent {
		return "", fmt.Errorf("origin: event of %d bytes is larger than the feed's MaxEvent, %d", n, f.MaxEvent)
	}
	return f.append(topic, e, false)
}

// End ends a topic: its streams get freshet.end and are closed. A client that asks again, and for nothing that is still
// in the log, gets 204 (No Content), for as long as the log keeps events (Age). After that the topic can begin anew. ""
// ends the whole feed, for good.
func (f *Feed) End(topic string) error {
	f.setUp()
	_, err := f.append(topic, Event{Type: sse.TypeEnd}, true)
	return err
}

func (f *Feed) append(topic string, e Event, end bool) (string, error) {
	var body []byte
	if topic != "" {
		if _, err := sse.ParseTopic(topic); err != nil {
			return "", err
		}
		body = append(append(append(body, topicField...), topic...), '\n')
	}
	body, err := e.AppendBody(body)
	if err != nil {
		return "", err
	}
	if len(body) > f.Bytes { // with many short lines it can be much longer than its data
		return "", fmt.Errorf("origin: event takes %d bytes in the stream, and the feed keeps only Bytes, %d", len(body), f.Bytes)
	}
	f.mu.Lock()
	if f.ended[topic] || f.ended[""] {
		f.mu.Unlock()
		return "", fmt.Errorf("origin: topic %q of the feed has ended", topic)
	}
	if end {
		f.ended[topic] = true
		f.state.Free(topic)
		if topic != "" {
			time.AfterFunc(f.Age, func() { f.forget(topic) })
		}
	}
	at := f.ring.Append(ringbuf.Entry{Body: body, ID: e.ID, Commit: time.Now()})
	id := f.ring.ID(at)
	hasEvicted := false
	if e.Key != "" {
		hasEvicted = f.state.Put(topic, e.Key, &feedstate.Event{At: at, ID: id, Body: body}, e.Remove)
	}
	f.mu.Unlock()
	if hasEvicted {
		f.warnings.warnOfEviction()
	}
	return id, nil
}

// topicField begins the body of an event that has a topic.
const topicField = "topic: "

func (f *Feed) hasEnded(topic string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.ended[topic] || f.ended[""]
}

func (f *Feed) forget(topic string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.ended, topic)
}

// Close ends all streams. Their clients come back when the service runs again. Shutdown of an http.Server waits for
// streams, so call Close before, or register it:
//
//	server.RegisterOnShutdown(feed.Close)
func (f *Feed) Close() {
	f.setUp()
	f.close.Do(func() { close(f.closed) })
}

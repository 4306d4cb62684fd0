package topic

import (
	"bytes"
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"freshet/origin/sse"
	"freshet/relay/clients"
	"freshet/ringbuf"
)

// An Archive reads old events from the origins of topics, for clients that ask for events from before the topics' logs.
type Archive interface {
	// Has reports whether the topic's events come from an origin that keeps them.
	Has(topic string) bool
	// Read returns the newest events that the origin has of a topic from before a place, as many as its limits allow.
	// They are in their order and have the ids that they have in the topic's log. whole says that there were certainly
	// no others.
	//
	// Read first finds out which events have come to the topics' logs. Then it calls before, once. That returns the id
	// of the event at which to stop. If it returns "", Read returns all events that have come to the logs.
	Read(ctx context.Context, topic string, before func() string) (events []sse.Event, whole bool, err error)
}

// archives has what was read from Config.Archive. Clients that ask for the same topic at about the same time share one
// reading:
//
//	archive  1 2 3 4 5 6 7 8 9 ...
//	ring             5 6 7 8 9 ...
//	a client gets    └ text ─┘ └ then the ring
//
// The text reaches to the middle of the ring, so that the ring still has the next event when the client has read the
// text.
type archives struct {
	// static after construction
	turns chan struct{}  // holds a token for each reading under way
	asked *clients.Quota // readings without an answer
	most  int            // bytes of all texts

	// mu guards what follows
	mu     sync.Mutex
	newest map[string]*reading // by topic
	held   []*reading          // the readings with a text, the oldest first
	bytes  int                 // of their texts
}

const (
	archiveReaders = 4                // at once
	archiveAsked   = 256              // readings without an answer; each client can cause only a share of them
	archiveTimeout = 10 * time.Second // of one reading, including the wait for its turn
	archiveKeep    = 5 * time.Second  // how long a reading is kept for further clients
	archiveShare   = 8                // all texts together take at most 1/archiveShare of Config.Memory, in addition to it
)

func newArchives(c *Config) archives {
	return archives{turns: make(chan struct{}, archiveReaders), asked: clients.NewTurns(archiveAsked, c.AddressShare), most: c.Memory / archiveShare}
}

// A reading is what the archive has of one topic.
type reading struct {
	topic *topic
	users int // guarded by archives.mu

	// static when answered is true
	answered atomic.Bool
	err      error
	whole    bool // there were never events before the text
	log      *revision
	cursor   ringbuf.Cursor // where the log continues after the text

	text atomic.Pointer[archiveText] // nil = it is not read yet, or another text needed its memory
}

// consult returns a reading of a topic for a client. Other clients can share it. When the answer has come, it wakes the
// topic's audience. The caller must call leave.
func (as *archives) consult(t *topic, client netip.Addr) *reading {
	as.mu.Lock()
	defer as.mu.Unlock()
	if r := as.newest[t.name]; r != nil && r.topic == t && (!r.answered.Load() || r.err != nil || r.joinsLog()) {
		r.users++
		return r
	}
	asker, err := as.asked.Take(client)
	if err != nil {
		r := &reading{topic: t, users: 1, err: err}
		r.answered.Store(true)
		t.set.metrics.readings.WithLabelValues("refused").Inc()
		return r
	}
	r := &reading{topic: t, users: 2} // the caller, and the timer below
	if as.newest == nil {
		as.newest = map[string]*reading{}
	}
	as.newest[t.name] = r
	t.set.retain(t)
	t.set.background.Go(func() {
		defer t.set.release(t)
		result := "done"
		if r.err = as.read(r); r.err != nil {
			result = "failed"
			t.set.config.Log.Debug("earlier events of a topic not read", "topic", t.name, "error", r.err) // strangers can cause any number of these
		}
		t.set.metrics.readings.WithLabelValues(result).Inc()
		as.asked.Give(asker)
		r.answered.Store(true)
		t.audience.wake()
		time.AfterFunc(archiveKeep, func() { as.leave(r) })
	})
	return r
}

// leave counts one user less.
func (as *archives) leave(r *reading) {
	as.mu.Lock()
	defer as.mu.Unlock()
	if r.users--; r.users > 0 {
		return
	}
	as.free(r)
	if as.newest[r.topic.name] == r {
		delete(as.newest, r.topic.name)
	}
}

// hold keeps the text of a reading. If all texts take too much memory, it frees the oldest ones. Streams that have sent
// only a part of such a text end, and their clients come back for the rest. So a slow client does not keep others from
// reading.
func (as *archives) hold(r *reading, text *archiveText) error {
	as.mu.Lock()
	defer as.mu.Unlock()
	if text.size() > as.most {
		return errArchiveMemory
	}
	for as.bytes+text.size() > as.most {
		as.free(as.held[0])
	}
	as.held, as.bytes = append(as.held, r), as.bytes+text.size()
	r.text.Store(text)
	return nil
}

// free frees the memory of a text, if there is one. The caller holds mu.
func (as *archives) free(r *reading) {
	if text := r.text.Swap(nil); text != nil {
		as.bytes -= text.size()
		as.held = slices.DeleteFunc(as.held, func(other *reading) bool { return other == r })
	}
}

func (as *archives) size() int64 {
	as.mu.Lock()
	defer as.mu.Unlock()
	return int64(as.bytes)
}

// joinsLog reports whether there is a text, and the log still has the event after it.
func (r *reading) joinsLog() bool {
	return r.text.Load() != nil && r.log == r.topic.log.Load() && r.cursor.Seq() >= r.log.ring.Oldest().Seq()
}

var (
	errArchiveDiffers = errors.New("the origin has other events than the log")
	errArchiveMemory  = errors.New("they take too much memory")
)

func (as *archives) read(r *reading) error {
	t := r.topic
	ctx, cancel := context.WithTimeout(t.set.running, archiveTimeout)
	defer cancel()
	select {
	case as.turns <- struct{}{}:
		defer func() { <-as.turns }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	var before string
	var both []string // ids of events that the log has, too
	events, whole, err := t.set.config.Archive.Read(ctx, t.name, func() string {
		r.log = t.log.Load()
		r.cursor, before, both = junction(r.log.ring)
		return before
	})
	if err != nil {
		return err
	}
	text, err := newArchiveText(events, both)
	if n := len(events); err == nil && before == "" && n > 0 && !r.continueAfter(ctx, events[n-1].ID) && len(text.index) > 0 {
		err = r.joinByBody(text)
	}
	if err != nil {
		return err
	}
	r.whole = whole
	return as.hold(r, text)
}

// continueAfter finds the place of the last event of the text in the log. That event may still be on its way here from
// another relay.
func (r *reading) continueAfter(ctx context.Context, id string) (known bool) {
	type place struct {
		log    *revision
		cursor ringbuf.Cursor
		known  bool
	}
	found, unknown := make(chan place, 1), place{r.log, r.cursor, false}
	r.topic.set.config.Logs.Resume(r.topic.logName(), id, func(route ringbuf.Route) {
		if route.Found == ringbuf.Known {
			found <- place{r.topic.log.Load(), ringbuf.CursorAfter(route.After), true}
		} else {
			found <- unknown
		}
	})
	select {
	case at := <-found:
		r.log, r.cursor = at.log, at.cursor
		return at.known
	case <-ctx.Done():
		return false
	}
}

// junction returns a place in a ring, and the id of the next event there that has an id of its origin; "" = there is
// none. The archive's events before that event are the events before the place.
//
// If possible, the place is in the middle of the ring. Then both has the ids of the ring's events before it, which the
// archive must have, too.
func junction(ring *ringbuf.Ring) (at ringbuf.Cursor, before string, both []string) {
	at = ring.Oldest()
	half, mixed := ring.Len()/2, false // mixed: there are events that no origin has
	for c := at; ; {
		e, lost, ok := ring.Step(&c)
		switch {
		case lost > 0:
			at, both, mixed = c, nil, false
		case ok && !e.OwnID:
			mixed = true
		case ok && !mixed && len(both) >= half:
			return ringbuf.CursorAfter(e.At.Seq - 1), string(e.ID), both
		case ok:
			both = append(both, string(e.ID))
		}
		if !ok && lost == 0 || mixed && len(both) > 0 {
			both = append(both, "")
			return at, both[0], nil
		}
	}
}

// joinByBody continues after the last event of the text in a log that has the archive's events
// under positions instead of their ids. It returns an error if the place is ambiguous.
func (r *reading) joinByBody(text *archiveText) error {
	last := text.event(len(text.index) - 1).Body
	bodies, matches := map[string]bool{}, 0
	for c, head := r.cursor, r.log.ring.Latest(); c.Seq() < head.Seq(); {
		if e, _, ok := r.log.ring.Step(&c); ok {
			if bodies[string(e.Body)] = true; bytes.Equal(e.Body, last) {
				r.cursor, matches = c, matches+1
			}
		}
	}
	for i := 0; i < len(text.index) && matches != 1; i++ {
		if bodies[string(text.event(i).Body)] {
			return errArchiveDiffers
		}
	}
	return nil
}

package topic

import (
	"bytes"
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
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

	text atomic.Pointer[[]byte] // the events as a stream has them; nil = it is not read yet, or another text needed its memory
}

// consult returns a reading of a topic for a client. Other clients can share it. When the answer has come, it wakes the
// topic's audience. The caller must call leave.
func (as *archives) consult(t *topic, client netip.Addr) *reading {
	as.mu.Lock()
	defer as.mu.Unlock()
	if r := as.newest[t.name]; r != nil && (!r.answered.Load() || r.err != nil || r.joinsLog()) {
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
func (as *archives) hold(r *reading, text []byte) error {
	as.mu.Lock()
	defer as.mu.Unlock()
	if cap(text) > as.most {
		return errArchiveMemory
	}
	for as.bytes+cap(text) > as.most {
		as.free(as.held[0])
	}
	as.held, as.bytes = append(as.held, r), as.bytes+cap(text)
	r.text.Store(&text)
	return nil
}

// free frees the memory of a text, if there is one. The caller holds mu.
func (as *archives) free(r *reading) {
	if text := r.text.Swap(nil); text != nil {
		as.bytes -= cap(*text)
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
	if n := len(events); before == "" && n > 0 {
		r.continueAfter(ctx, events[n-1].ID)
	}
	text, err := archiveText(events, both)
	if err != nil {
		return err
	}
	r.whole = whole
	return as.hold(r, text)
}

// continueAfter finds the place of the last event of the text in the log. That event may still be on its way here from
// another relay.
func (r *reading) continueAfter(ctx context.Context, id string) {
	type place struct {
		log    *revision
		cursor ringbuf.Cursor
	}
	found, unknown := make(chan place, 1), place{r.log, r.cursor}
	r.topic.set.config.Logs.Resume(r.topic.logName(), id, func(route ringbuf.Route) {
		if route.Found == ringbuf.Known {
			found <- place{r.topic.log.Load(), ringbuf.CursorAfter(route.After)}
		} else {
			found <- unknown
		}
	})
	select {
	case at := <-found:
		r.log, r.cursor = at.log, at.cursor
	case <-ctx.Done():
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

// archiveText returns the events as a stream has them. It returns an error if one of the ids in both is missing.
func archiveText(events []sse.Event, both []string) ([]byte, error) {
	size := 0
	for i := range events {
		size += len(events[i].Data) + 100
	}
	text := make([]byte, 0, size)
	for _, e := range events {
		if len(both) > 0 && e.ID == both[0] {
			both = both[1:]
		}
		if e.ID == "" || strings.HasPrefix(e.Type, sse.ReservedPrefix) {
			continue
		}
		e.Topic = ""
		text, _ = e.Append(text) // ignore invalid events: the log never had them
	}
	if len(both) > 0 {
		return nil, errArchiveDiffers
	}
	return text, nil
}

// An earlier says how far a stream has sent the text of a reading. The log comes after it.
type earlier struct {
	*reading
	from int    // offset of the rest in the text
	over bool   // there is no rest
	id   string // brings the client back to its place
}

// nextID returns the id of the next event.
func (e *earlier) nextID() string {
	text := e.text.Load()
	if text == nil {
		return e.id
	}
	rest := (*text)[e.from:]
	return lastID(rest[:bytes.Index(rest, []byte("\n\n"))+2])
}

// firstPlace is the last id of a client that has asked for a topic from its first event, and has seen none.
var firstPlace = ringbuf.Place{}.String()

// fromFirst reports whether the client wants the topic from its first event.
func (from Start) fromFirst() bool {
	return from.After == "" && from.From == FromStart || from.After == firstPlace
}

// withEarlier returns the beginning for a client that can get events from before the log.
func (b *beginning) withEarlier(r *reading, from Start) *beginning {
	next := *b
	joins := r.err == nil && r.joinsLog()
	var text []byte
	if p := r.text.Load(); joins && p != nil {
		text = *p
	}
	if from.fromFirst() {
		next.earlier = &earlier{reading: r, id: firstPlace}
		switch {
		case !joins:
			next.gap = gapUnknown // nobody knows which events there were
		case r.whole && (len(text) > 0 || r.cursor.Seq() == 0): // else the log has lost events that the archive never had
			next.gap = ""
		default:
			next.gap = gapEvicted
		}
		if next.gap != "" && (len(text) == 0 || r.log.ring.HasKeys()) {
			next.earlier.over = true // after the gap come the state, if there is one, and the log
			return &next
		}
	} else {
		line := "\nid: " + from.After + "\n\n"
		i := bytes.Index(text, []byte(line))
		if i < 0 {
			return b
		}
		next.earlier, next.gap = &earlier{reading: r, from: i + len(line), id: from.After}, ""
	}
	next.earlier.over = next.earlier.from == len(text)
	next.log, next.cursor = r.log, r.cursor
	return &next
}

// sendEarlier makes the stream send events from before the log, and then continue at the cursor.
func (s *Subscriber) sendEarlier(e *earlier) {
	if e.over {
		s.topic.set.archives.leave(e.reading)
		return
	}
	x := s.getExtra()
	x.earlier = e
	s.setExtra(x)
}

// readEarlier makes the next events from before the log private text: as many as fit, but at least one.
func (s *Subscriber) readEarlier(max int) {
	e := s.extra.earlier
	text := e.text.Load()
	if text == nil {
		s.endFor(eventLost)
		return
	}
	rest := (*text)[e.from:]
	end, events := 0, 0
	for end < len(rest) {
		n := bytes.Index(rest[end:], []byte("\n\n")) + 2
		if end > 0 && end+n > max {
			break
		}
		end += n
		events++
	}
	s.setPrivate(bytes.Clone(rest[:end]))
	s.count(events, 0)
	if e.from, e.id = e.from+end, lastID(rest[:end]); end == len(rest) {
		s.leaveEarlier()
	}
}

// leaveEarlier drops the unsent events from before the log.
func (s *Subscriber) leaveEarlier() {
	if x := s.getExtra(); x.earlier != nil {
		s.topic.set.archives.leave(x.earlier.reading)
		x.earlier = nil
		s.setExtra(x)
	}
}

func (s *Subscriber) hasEarlier() bool { return s.extra != nil && s.extra.earlier != nil }

// lastID returns the id of the last event in a text.
func lastID(text []byte) string {
	return string(text[bytes.LastIndex(text, []byte("\nid: "))+len("\nid: ") : len(text)-len("\n\n")])
}

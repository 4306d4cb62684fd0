package topic

import (
	"bytes"
	"sync"
	"time"

	"freshet/relay/clients"
	"freshet/relay/gzipstream"
	"freshet/ringbuf"
)

// A Subscriber is one client's place in one topic. Every reader has one.
//
// It is also the push.Body of a plain stream: one topic as SSE, without filter or pace. There are
// millions of those, and nearly always they only pass on the ring's bytes. So a Subscriber gives up
// its Stream once it is live, and borrows one whenever there is anything else to do. It keeps a
// Stream that has a Usage or a segment, since it has no room for them.
type Subscriber struct {
	// static after construction
	topic  *topic
	holder *clients.Holder // for Config.Left

	// owned by the engine's loop
	cursor     ringbuf.Cursor
	stream     *Stream // borrowed; nil = none
	pulsed     *proof  // of its last pulse, while it has no Stream; nil = it has no pulses
	rank       uint8   // for departures; see also mannerOf
	flags      flags
	loginRound uint8             // see logins
	gzip       gzipstream.Stream // of a gzipSubscriber; here it needs no padding
	revision   uint16            // of the topic's log; cursor is a place in its ring
}

type flags uint8

const (
	loopMask flags = loopCounters - 1 // the number of the event loop, for its counters
	stateful flags = 1 << 5           // see Start.Stateful
	quiet    flags = 1 << 6           // the client gets no control events
	toldDown flags = 1 << 7           // the client knows that the topic's source is down
)

func (s *Subscriber) is(f flags) bool { return s.flags&f != 0 }

// Start implements push.Body, as the methods below do.
func (s *Subscriber) Start(loop int) { s.borrow(nil).Start(loop) }

// Next returns the next bytes of the stream. Events of the log are neither copied nor allocated.
func (s *Subscriber) Next(max int) (p []byte, end bool) { return s.next(max, nil) }

// next is Next with the sum of a gzip stream; nil = it is none.
func (s *Subscriber) next(max int, sum *ringbuf.Sum) (p []byte, end bool) {
	if s.pulsed != nil {
		if comment := s.repeatPulse(max, sum); comment != nil {
			return comment, false
		}
	}
	if log := s.topic.log.Load(); s.stream == nil && s.isCurrent(log.number) {
		if log.ring.Lag(s.cursor) > 0 {
			var next run
			if s.peek(&next, log.ring, max, sum != nil); next.events > 0 && len(next.bytes) <= max {
				s.take(&next, log.ring, true)
				s.counters().bytes.Add(uint64(len(next.bytes)))
				return next.bytes, false
			}
		} else if !s.isDeparting() {
			return nil, false
		}
	}
	stream := s.borrow(sum)
	p, end = stream.Next(max)
	if r := &stream.readers[0]; r.live && r.backlog == (backlog{}) && stream.ending == notEnding && !stream.InItem() && !stream.mustStay() {
		s.pulsed = r.pulses.proof
		s.stream, *r, *stream = nil, reader{}, Stream{merge: merge{readers: stream.readers}}
		idleStreams.Put(stream)
	}
	return p, end
}

// mustStay reports whether the stream has state that its Subscriber cannot hold.
func (s *Stream) mustStay() bool { return s.usage != nil || s.segment != nil || s.outgrowsProof() }

// isCurrent reports whether the subscriber is in that revision, with no login check or source status due.
func (s *Subscriber) isCurrent(revision uint16) bool {
	return s.revision == revision && !s.loginIsDue() && !s.sourceHasChanged()
}

// isDeparting reports whether the topic's end or a drain has reached the subscriber.
func (s *Subscriber) isDeparting() bool {
	return s.topic.end.includes(s.rank) || s.topic.set.sendsAway(s.rank) != notEnding
}

var idleStreams = sync.Pool{New: func() any { return &Stream{merge: merge{readers: make([]reader, 1)}} }}

// borrow returns the subscriber's Stream.
func (s *Subscriber) borrow(sum *ringbuf.Sum) *Stream {
	if s.stream == nil {
		s.stream = idleStreams.Get().(*Stream)
		*s.stream = Stream{
			merge: s.stream.merge, set: s.topic.set, holder: s.holder, encoder: sseEncoder{},
			plain: s, sum: sum, loop: uint8(s.flags & loopMask),
		}
		s.stream.readers[0] = reader{sub: s, ring: s.topic.log.Load().ringOf(s.revision), live: true}
		if s.pulsed != nil {
			s.stream.resumePulses(s.pulsed)
			s.pulsed = nil
		}
	}
	return s.stream
}

// A run is consecutive events of the ring in the form that a plain stream sends.
type run struct {
	bytes   []byte
	events  int
	blocked bool // the next event is evicted, or is not for this client
	zipped  bool
	shared  bool // it is in the compressed form that all subscribers share

	// the subscriber's fields after the run
	gzip   gzipstream.Stream
	cursor ringbuf.Cursor
}

// peek sets next to the events at the cursor: as many as fit in max bytes, but at least one. An
// event that is not compressed yet is left for the wake-up that follows.
func (s *Subscriber) peek(next *run, ring *ringbuf.Ring, max int, zipped bool) {
	next.cursor, next.gzip, next.zipped = s.cursor, s.gzip, zipped
	var lost uint64
	if s.is(quiet) {
		if max = s.roomBeforeControl(ring, max, zipped); max == 0 {
			next.blocked = true
			return
		}
	}
	if zipped {
		next.bytes, next.shared, next.events, lost = next.gzip.Next(ring, &next.cursor, max)
	} else {
		next.bytes, next.events, lost = ring.Next(&next.cursor, max)
	}
	next.blocked = lost > 0
}

// roomBeforeControl lowers max so that a run has no gap of the origin in it; 0 = there is no such run.
func (s *Subscriber) roomBeforeControl(ring *ringbuf.Ring, max int, zipped bool) int {
	at := s.cursor
	switch text, _, _ := ring.Next(&at, max); {
	case len(text) == 0 || ringbuf.IsControl(text):
		return 0
	case zipped || bytes.Contains(text, controlLine):
		return 1 // one event
	default:
		return len(text)
	}
}

// take moves the subscriber behind a run, and counts its events. live says that they are no replay.
func (s *Subscriber) take(next *run, ring *ringbuf.Ring, live bool) {
	if live && s.topic.set.drawsSample(next.events) {
		if e, _, ok := ring.Step(&s.cursor); ok {
			s.observeDelay(e.Commit)
		}
	}
	s.cursor, s.gzip = next.cursor, next.gzip
	d, events := s.counters(), uint64(next.events)
	if d.events.Add(events); next.shared {
		d.shared.Add(events)
	} else if next.zipped {
		d.stored.Add(events)
	}
}

// Heartbeat returns a comment, or nil in the middle of an event.
func (s *Subscriber) Heartbeat(max int) []byte {
	switch {
	case s.stream != nil:
		return s.stream.Heartbeat(max)
	case len(heartbeat) > max:
		return nil
	}
	return heartbeat
}

// WantsReconnect is the same as for a Stream.
func (s *Subscriber) WantsReconnect() bool { return s.stream != nil && s.stream.WantsReconnect() }

// Describe says for push.Slow whose stream it is.
func (s *Subscriber) Describe() (client, topic string) { return clientOf(s.holder), s.topic.name }

// Close removes the subscriber from its topic.
func (s *Subscriber) Close(cause error) { s.borrow(nil).Close(cause) }

func (s *Subscriber) leave() {
	t := s.topic
	if s.loginRound != noLogin && s.loginRound != anonymous {
		t.logins.remove(s)
	}
	t.set.moves.count(s.rank, -1)
	t.leave()
	t.set.release(t)
}

func (s *Subscriber) counters() *delivered { return &s.topic.set.metrics.delivered[s.flags&loopMask] }

func (s *Subscriber) observeDelay(commit time.Time) {
	s.topic.set.metrics.delay.Observe(max(0, time.Since(commit).Seconds())) // clocks differ
}

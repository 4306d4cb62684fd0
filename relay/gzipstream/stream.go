package gzipstream

import (
	"encoding/binary"
	"slices"

	"freshet/ringbuf"
)

// A Stream is the state of one subscriber's gzip stream. The zero Stream has not begun. The
// caller keeps the sum of its text, so that both lie in memory without padding: there are
// millions. Call the methods only between StartDeflated and StopDeflated of the ring.
type Stream struct {
	// The highest bit says that the sum of the text is not known. The other bits say how
	// many bytes at the end of the output are also the last bytes of the log before the
	// subscriber's place, up to maxCommon. Two bytes instead of a uint16 avoid padding.
	state [2]byte

	// heartbeats is how many the subscriber got since the event before its cursor.
	heartbeats uint8
}

const (
	maxCommon = ringbuf.MostWindow
	noSum     = maxCommon + 1
)

func (s *Stream) load() uint16    { return binary.LittleEndian.Uint16(s.state[:]) }
func (s *Stream) store(v uint16)  { binary.LittleEndian.PutUint16(s.state[:], v) }
func (s *Stream) common() int     { return int(s.load() &^ noSum) }
func (s *Stream) setCommon(n int) { s.store(s.load()&noSum | uint16(min(n, maxCommon))) }
func (s *Stream) hasSum() bool    { return s.load()&noSum == 0 }
func (s *Stream) loseSum()        { s.store(s.load() | noSum) }

// HasSum reports whether the sum of the text is known, and after End whether the trailer was sent.
func (s *Stream) HasSum() bool { return s.hasSum() }

// header is the header of a gzip stream without name or time (RFC 1952, section 2.3).
var header = []byte{0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff}

// Open appends the beginning of the stream and private text. The subscriber continues at c.
func (s *Stream) Open(dst []byte, sum *ringbuf.Sum, r *ringbuf.Ring, c ringbuf.Cursor, text []byte) []byte {
	s.heartbeats = uint8(r.Heartbeats(c))
	if at, ok := r.SumAt(c, int(s.heartbeats)); ok {
		sum.Begin(at)
	} else {
		s.loseSum()
	}
	dst = slices.Grow(dst, len(header)+storedLen(len(text)))
	return s.Private(append(dst, header...), sum, r, c, text)
}

// Private appends text that only this subscriber gets. The subscriber continues at c.
func (s *Stream) Private(dst []byte, sum *ringbuf.Sum, r *ringbuf.Ring, c ringbuf.Cursor, text []byte) []byte {
	s.insert(sum, r, c, text)
	return appendStored(dst, text, 0, storedLen(len(text)))
}

// HeartbeatBytes is the length of a heartbeat. A wide one has CommentBytes.
const HeartbeatBytes = len(ringbuf.HeartbeatBlock) + blockHeader

// A heartbeat ends with an empty block, as Private does.
var (
	heartbeat     = append([]byte(ringbuf.HeartbeatBlock), empty...)
	wideHeartbeat = NewComment([]byte(ringbuf.WideHeartbeat))
)

// Heartbeat returns a heartbeat. All subscribers share its bytes. It returns nil if there is
// an event after c, which the subscriber is about to get.
func (s *Stream) Heartbeat(sum *ringbuf.Sum, r *ringbuf.Ring, c ringbuf.Cursor) []byte {
	switch {
	case r.Lag(c) > 0:
		return nil
	case r.HasWideHeartbeats(c):
		return s.Comment(sum, r, c, &wideHeartbeat)
	case r.AddHeartbeat(c, int(s.heartbeats)+1):
		s.heartbeats++
		s.add(len(ringbuf.Heartbeat))
	default:
		s.insert(sum, r, c, []byte(ringbuf.Heartbeat))
	}
	return heartbeat
}

// insert notes that private text is added to the output. The cursor is c.
func (s *Stream) insert(sum *ringbuf.Sum, r *ringbuf.Ring, c ringbuf.Cursor, text []byte) {
	if s.hasSum() {
		if at, ok := r.SumAt(c, int(s.heartbeats)); ok {
			sum.Text(at, text)
		} else {
			s.loseSum()
		}
	}
	s.setCommon(0)
}

// Lapped notes that the cursor moves although the text in between is not sent.
func (s *Stream) Lapped() {
	s.heartbeats = 0
	s.setCommon(0)
	s.loseSum()
}

// Move notes that the subscriber leaves one ring at a cursor, and continues in another. The sum stays known
// if each ring has the events after its cursor.
func (s *Stream) Move(sum *ringbuf.Sum, old *ringbuf.Ring, from ringbuf.Cursor, next *ringbuf.Ring, to ringbuf.Cursor) {
	oldSum, hasOld := old.SumAt(from, int(s.heartbeats))
	nextSum, hasNext := next.SumAt(to, 0)
	if !hasOld || !hasNext {
		s.Lapped()
		return
	}
	sum.Move(oldSum, nextSum)
	s.heartbeats = 0
	s.setCommon(0)
}

// Next returns the next events of the log at c, and moves c behind them. It returns whole
// events, as many as fit in max bytes, but at least one. If that one is longer than max, the
// caller sends a part of it, and the rest before anything else. Or it restores s and c, and
// calls Part. If shared is true, the bytes belong to the log and must not be changed.
//
// If the event at c is no longer kept, Next returns no bytes and the number of lost events,
// and moves c to the oldest event. The caller must then call Lapped.
func (s *Stream) Next(r *ringbuf.Ring, c *ringbuf.Cursor, max int) (p []byte, shared bool, events int, lost uint64) {
	from := *c
	room := max - (storedLen(max) - max) // for text, if it has to be stored
	run, shared, events, text, lost := r.NextDeflated(c, int(s.heartbeats), s.common(), room)
	if events == 0 {
		return nil, false, 0, lost
	}
	s.passed(text)
	if shared {
		return run, true, events, 0
	}
	heartbeats := missedAt(r, from, text-len(run))
	n := logLen(heartbeats, len(run))
	return appendLog(make([]byte, 0, n), heartbeats, run, 0, n), false, events, 0
}

// Part returns at most max bytes of the event at c, in its stored form, from offset sent on.
// If done is true, the event is complete and c has moved behind it. lost is as for Next.
func (s *Stream) Part(r *ringbuf.Ring, c *ringbuf.Cursor, sent, max int) (p []byte, done bool, lost uint64) {
	next := *c
	run, _, events, text, lost := r.NextDeflated(&next, int(s.heartbeats), -1, 1)
	if events == 0 {
		*c = next
		return nil, false, lost
	}
	heartbeats := missedAt(r, *c, text-len(run))
	all := logLen(heartbeats, len(run))
	to := min(sent+max, all)
	p = appendLog(make([]byte, 0, to-sent), heartbeats, run, sent, to)
	if to < all {
		return p, false, 0
	}
	*c = next
	s.passed(text)
	return p, true, 0
}

// passed notes that so many bytes of the log's text are sent, and that the cursor moves behind
// them.
func (s *Stream) passed(text int) {
	s.heartbeats = 0
	s.add(text)
}

// add notes that so many bytes of the log's text are sent.
func (s *Stream) add(text int) { s.setCommon(s.common() + text) }

// empty is a stored block without text.
var empty = []byte{0, 0, 0, 0xff, 0xff}

// End appends private text and the end of the stream, after the log's text up to c. If the sum
// of the text is not known, the trailer is missing.
func (s *Stream) End(dst []byte, sum *ringbuf.Sum, r *ringbuf.Ring, c ringbuf.Cursor, text []byte) []byte {
	dst = s.Private(dst, sum, r, c, text)
	if !s.hasSum() {
		return dst
	}
	at, ok := r.SumAt(c, int(s.heartbeats))
	if !ok {
		s.loseSum()
		return dst
	}
	crc, size := sum.Total(at)
	return appendTrailer(dst, crc, size)
}

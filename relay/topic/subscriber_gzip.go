package topic

import (
	"time"

	"freshet/relay/gzipstream"
	"freshet/ringbuf"
)

// A gzipSubscriber is a Subscriber whose client accepts gzip. Runs of the ring come in the form that
// all share, and other items are framed as stored blocks; package gzipstream describes the format.
type gzipSubscriber struct {
	Subscriber
	sum ringbuf.Sum // of the stream's text; owned by the engine's loop
}

func (s *gzipSubscriber) Next(max int) (p []byte, end bool) { return s.next(max, &s.sum) }
func (s *gzipSubscriber) Close(cause error)                 { s.borrow(&s.sum).Close(cause) }

func (s *gzipSubscriber) Heartbeat(max int) []byte {
	log := s.topic.log.Load()
	if max < gzipstream.CommentBytes || s.Subscriber.Heartbeat(max) == nil || s.revision != log.number { // Next will move to another log
		return nil
	}
	return s.gzip.Heartbeat(&s.sum, log.ring, s.cursor)
}

// compressTimeout is how long a subscriber that begins at old events waits until these are
// compressed. For a full topic of 1 MiB that is enough if processors are free. Otherwise it gets the
// rest uncompressed, and the next subscriber continues the compression.
const compressTimeout = 30 * time.Millisecond

// gzipFraming is how many bytes a stored block and the empty block after it add to a text.
const gzipFraming = 10

// noWait is closed: a subscriber in an event loop cannot wait.
var noWait = func() <-chan time.Time {
	c := make(chan time.Time)
	close(c)
	return c
}()

// openGzip frames the opening block. It can take compressTimeout, so event loops must not call it.
func (s *Stream) openGzip() {
	at := s.gzipPlace()
	s.set.metrics.gzipSubscribers.Add(1)
	timeout := time.NewTimer(compressTimeout)
	defer timeout.Stop()
	at.ring.StartDeflated(s.set.config.Deflater, at.cursor, timeout.C)
	s.makeRoomForPulses(at.ring)
	s.rest = s.plain.gzip.Open(nil, s.sum, at.ring, at.cursor, s.rest)
}

// makeRoomForPulses lets the stream's pulses take the place of heartbeats in the shared window.
func (s *Stream) makeRoomForPulses(ring *ringbuf.Ring) {
	if s.pulses.kind != noPulses {
		ring.WidenHeartbeats()
	}
}

// A gzipPlace is the place in the compressed log to which a stream's window and sum refer.
type gzipPlace struct {
	ring   *ringbuf.Ring // nil = it is forgotten
	cursor ringbuf.Cursor
}

func (s *Stream) gzipPlace() gzipPlace { return gzipPlace{s.readers[0].ring, s.plain.cursor} }

// frameGzip frames the text of a batch. before is where the stream was until it read the batch.
func (s *Stream) frameGzip(before gzipPlace, text []byte) []byte {
	at, gzip := s.gzipPlace(), &s.plain.gzip
	if at.ring != before.ring {
		s.moveGzip(before, at)
	} else if at != before {
		gzip.Lapped()
	}
	switch {
	case s.ending != notEnding && s.ending != EndingLoss:
		return gzip.End(nil, s.sum, at.ring, at.cursor, text)
	case len(text) > 0:
		return gzip.Private(nil, s.sum, at.ring, at.cursor, text)
	}
	return nil
}

// moveGzip continues the stream in a ring that has replaced its own.
func (s *Stream) moveGzip(from, to gzipPlace) {
	to.ring.StartDeflated(s.set.config.Deflater, to.ring.Latest(), noWait)
	s.makeRoomForPulses(to.ring)
	if from.ring == nil {
		s.plain.gzip.Lapped()
		return
	}
	s.plain.gzip.Move(s.sum, from.ring, from.cursor, to.ring, to.cursor)
	from.ring.StopDeflated()
}

func (s *Stream) closeGzip() {
	if ring := s.readers[0].ring; ring != nil {
		ring.StopDeflated()
	}
	s.set.metrics.gzipSubscribers.Add(-1)
}

package nats

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"freshet/origin"
	"freshet/origin/sse"
)

// A reader reads a stream from one place on. If the number of a record does not follow the one before, records are
// missing.
type reader struct {
	connection *connection
	consumer   *consumer

	place  place
	next   uint64 // the expected number of the next record
	last   uint64 // the number of the stream's newest record when the reader began; 0 = it was checked
	hole   bool   // records are missing before it
	behind bool   // the stream has records after it
	err    error  // for the next call of Next
}

// Open is for the Open field of an origin.Source.
func (s *Stream) Open(ctx context.Context, after string) (origin.Reader, error) {
	c, err := s.connect(ctx)
	if err != nil {
		return nil, err
	}
	c.warnOfGaps()
	r := &reader{connection: c}
	r.place, r.next, r.hole, err = c.behind(after)
	if err == nil {
		r.consumer, err = c.consumerFrom("", r.next, liveInactivity)
	}
	if err == nil {
		err = r.consumer.start(c.conn)
	}
	if err != nil {
		err = c.reason(err)
		c.close()
		return nil, err
	}
	r.last, r.behind = c.stream.CachedInfo().State.LastSeq, r.consumer.pending() > 0
	// The connection ends with ctx, after Close has had time to delete the consumer.
	context.AfterFunc(c.ctx, func() { time.AfterFunc(deleteTimeout, c.hangUp) })
	return r, nil
}

// How much Next returns at once, and how long it waits for a further record.
const (
	batchRecords = 256
	batchBytes   = 1 << 20
	batchPause   = 10 * time.Millisecond
)

// Next returns the next events, with a gap where a number is missing. It returns none if only delete
// markers have moved the place.
func (r *reader) Next(ctx context.Context) (events []sse.Event, err error) {
	// The newest records may be gone, and none may follow to show it. A consumer on a replica that lags
	// reports nothing pending either, so the stream's leader decides.
	if !r.behind && r.next <= r.last {
		record, err := r.connection.record(r.last)
		if err != nil {
			return nil, r.connection.reason(err)
		} else if record == nil {
			r.next, r.hole = r.last+1, true
		}
		r.last = 0
	}
	if r.hole {
		r.hole = false
		return []sse.Event{{Type: sse.TypeGap}}, nil
	}
	wait, records := time.Duration(0), 0
	for size, behind := 0, uint64(1); behind > 0 && records < batchRecords && size < batchBytes && r.err == nil; {
		var at place
		var e sse.Event
		if at, e, behind, err = r.consumer.next(ctx, wait); err != nil {
			if records == 0 || !errors.Is(err, nats.ErrTimeout) {
				r.err = r.connection.reason(err)
			}
			break
		}
		if at.sequence != r.next {
			events = append(events, sse.Event{Type: sse.TypeGap})
		}
		if records++; e.ID != "" {
			events = append(events, e)
		}
		size += len(e.Data)
		r.place, r.next, r.behind = at, at.sequence+1, behind > 0
		wait = batchPause
	}
	if len(events) == 0 {
		return nil, r.err
	}
	return events, nil
}

// Behind reports whether the stream had more records than Next has returned.
func (r *reader) Behind() bool { return r.behind }

// MayReadAhead is an optional method of origin.Reader.
func (*reader) MayReadAhead() bool { return true }

// Place returns the place where another reader can continue.
func (r *reader) Place() string { return r.place.String() }

// Close ends the consumer and the connection.
func (r *reader) Close() { r.connection.close() }

// behind parses the place after, and returns the number of the record that follows it. hole says that the stream has
// lost records between the two. If after is empty or not a place, it returns the end of the stream.
//
// If the stream has another record at that place, it was created again, or the server has lost its newest records in a
// crash. Then the next record is the first one that is newer than the place.
func (c *connection) behind(after string) (at place, next uint64, hole bool, err error) {
	info := c.stream.CachedInfo()
	at, ok := parsePlace(after)
	if !ok {
		at = place{info.State.LastSeq, info.State.LastTime.UnixNano()}
		if info.State.LastTime.IsZero() {
			at.stored = info.Created.UnixNano()
		}
		return at, at.sequence + 1, after != "", nil
	}
	same, err := c.has(at)
	if err != nil {
		return at, 0, false, err
	}
	if same {
		next = max(at.sequence+1, info.State.FirstSeq)
		return at, next, next != at.sequence+1, nil
	}
	younger := at.time().Add(1)
	made, err := c.createConsumer(jetstream.ConsumerConfig{
		DeliverPolicy: jetstream.DeliverByStartTimePolicy, OptStartTime: &younger, InactiveThreshold: probeInactivity,
	})
	if err != nil {
		return at, 0, false, err
	}
	return at, made.remote.CachedInfo().Delivered.Stream + 1, true, nil
}

// has reports whether the stream has, or had, the record of that place.
func (c *connection) has(at place) (bool, error) {
	info := c.stream.CachedInfo()
	if at.sequence > info.State.LastSeq {
		return false, nil
	}
	if at.sequence > 0 {
		if record, err := c.record(at.sequence); err != nil || record != nil {
			return err == nil && record.Time.UnixNano() == at.stored, err
		}
	}
	return !info.Created.After(at.time()), nil // the record is gone
}

// record returns the record with a number, or nil if the stream does not have it.
func (c *connection) record(sequence uint64) (*jetstream.RawStreamMsg, error) {
	ctx, cancel := c.progress.during(c.ctx)
	defer cancel()
	record, err := c.stream.GetMsg(ctx, sequence)
	if err != nil && !errors.Is(err, jetstream.ErrMsgNotFound) {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	return record, nil
}

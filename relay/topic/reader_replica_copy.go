package topic

import (
	"math"
	"time"

	"freshet/relay/internal/replication"
	"freshet/ringbuf"
)

const (
	// copyPatience is for how long a copy may lose its race against the log's eviction.
	copyPatience = 2 * time.Second
	// leastDeferred is the size of a log that fits into a new connection's first round trip.
	leastDeferred = 16 << 10
)

type copyProgress struct {
	announced bool
	began     time.Time
	oldest    ringbuf.Cursor // where the log began for the mirror, when the copy did
	head      ringbuf.Cursor // of the log, when the copy began
	base      ringbuf.Cursor // the events sent since then are consecutive
	goal      ringbuf.Cursor // the keys that the state has left out have changed up to here
	isInLog   bool           // consecutive events were sent
	hasOlder  bool           // see replication.Checkpoint
}

// deferOlder makes the copy leave out the events before a time, if the state is much less than the log.
func (r *reader) deferOlder(asked time.Time) {
	c := r.replica.copy
	isWorthIt := r.ring.LogBytes() > max(leastDeferred, 2*r.ring.StateBytes()) && !r.sub.topic.ended.Load()
	if since := r.ring.Since(asked); isWorthIt && since.Seq() > c.oldest.Seq() {
		c.oldest, c.hasOlder = since, true
	}
}

// isOutrun reports whether the log moves faster than a copy, which it has just overtaken.
func (r *reader) isOutrun() bool {
	c, oldest := r.replica.copy, r.ring.Oldest().Seq()
	isLapped := oldest > c.head.Seq()
	return (c.isInLog || isLapped) && time.Since(c.began) > copyPatience
}

// canSkip reports whether there is memory for the result of skipToHead.
func (r *reader) canSkip() bool {
	size := r.ring.StateBytes() + r.ring.Keys()*replication.EventOverhead
	copies := &r.sub.topic.set.copies
	if !copies.takeSpare(size) {
		return false
	}
	copies.give(size)
	return true
}

// skipToHead offers the rest of a copy as one item: the state at the head, in place of the log. The
// stream keeps that item, so the mirror gets newer values however slow it is.
func (r *reader) skipToHead(b *batch) readResult {
	if len(b.text) > 0 {
		return readFull
	}
	next, base := r.sub.cursor, r.ring.Latest()
	events, _, _ := r.ring.Changes(&next, ringbuf.StateQuery{UpTo: base, Bytes: math.MaxInt})
	if r.copyMissedRemoval(base) {
		r.oweCopy()
		return readAgain
	}
	var frames []byte
	for i := range events {
		frames = replication.AppendEvent(frames, &events[i])
	}
	for goal := r.ring.Latest(); next.Seq() < goal.Seq(); { // keys that changed meanwhile were left out
		seq := next.Seq() + 1
		e, _, ok := r.ring.Step(&next)
		if !ok || e.At.Seq != seq {
			return readAgain
		}
		frames = replication.AppendEvent(frames, &e)
	}
	frames = append(frames, replication.JSON(replication.KindCheckpoint, r.checkpoint(base))...)
	if r.isStale() {
		return readAgain
	}
	b.offerFrame(r, frames) // the first item of a batch always fits
	r.sub.cursor, r.replica.copy = next, nil
	return readAgain
}

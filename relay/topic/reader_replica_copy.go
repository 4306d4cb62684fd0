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
	// A mirror skips if it is more than skipAfter behind, and has hardly gained during raceTime.
	skipAfter = 15 * time.Second
	raceTime  = 5 * time.Second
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
	skips     bool           // it is to have only the state; see losesRace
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

// A race is a mirror's attempt to catch up with a log that is more than skipAfter ahead.
type race struct {
	since time.Time     // zero = there is none
	lag   time.Duration // at that time

	// These last until the mirror has caught up.
	hasOwnShare bool          // the stream no longer yields to live topics: it hardly gained, or neared eviction
	yielded     time.Duration // its longest wait as a backlog, which is added to skipAfter once it no longer yields
}

// losesRace reports whether the mirror should skip to the state: it is far behind, it hardly gains, and
// the state is much less than what it lacks. So after a stall or an outage, it gets all that the log has.
func (r *reader) losesRace() bool {
	last := &r.replica.race
	if r.ring.Lag(r.sub.cursor) < 2 {
		*last = race{}
		return false
	}
	if r.ring.NearsEviction(r.sub.cursor, time.Now()) { // the next burst may be as large
		last.hasOwnShare = true
	}
	lag, wait := r.commitLag(), r.backlogWait()
	last.yielded = max(last.yielded, wait)
	limit := skipAfter
	if wait == 0 {
		limit += last.yielded
	}
	switch {
	case lag <= limit:
		last.since = time.Time{}
		return false
	case last.since.IsZero():
		last.since, last.lag = time.Now(), lag
		return false
	case time.Since(last.since) < raceTime:
		return false
	}
	gains := last.lag-lag > time.Since(last.since)/10
	last.since, last.lag = time.Now(), lag
	if !gains && wait > 0 {
		last.hasOwnShare = true
		return false
	}
	lacks := r.ring.LogBytes() / max(1, r.ring.Len()) * int(r.ring.Lag(r.sub.cursor))
	return !gains && lacks > 2*r.ring.StateBytes() && r.canSkip()
}

// commitLag returns the time between the commits of the next event and the newest.
func (r *reader) commitLag() time.Duration {
	at, last := r.sub.cursor, r.ring.Last(1)
	if r.ring.Lag(at) < 2 {
		return 0
	}
	next, _, hasNext := r.ring.Step(&at)
	newest, _, hasNewest := r.ring.Step(&last)
	if !hasNext || !hasNewest {
		return 0
	}
	return newest.Commit.Sub(next.Commit)
}

// isOutrun reports whether the log moves faster than a copy, which it has just overtaken.
func (r *reader) isOutrun() bool {
	c, oldest := r.replica.copy, r.ring.Oldest().Seq()
	isLapped := oldest > c.head.Seq()
	return (c.isInLog || isLapped) && time.Since(c.began) > copyPatience
}

// wantsSkip reports whether the copy was begun in order to skip, or the log has outrun it.
func (r *reader) wantsSkip() bool {
	isBeforeLog := r.sub.cursor.Seq() < r.ring.Oldest().Seq()
	return isBeforeLog && r.isOutrun() || r.replica.copy.skips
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
	checkpoint := r.checkpoint(base)
	checkpoint.FollowsSkip = true
	checkpoint.SkippedAt = max(time.Now().UnixMilli(), checkpoint.LastEvent) // the owner's clock may be ahead
	frames = append(frames, replication.JSON(replication.KindCheckpoint, checkpoint)...)
	if r.isStale() {
		return readAgain
	}
	b.offerFrame(r, frames) // the first item of a batch always fits
	r.sub.cursor, r.replica.copy = next, nil
	return readAgain
}

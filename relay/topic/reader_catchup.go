package topic

import (
	"math"
	"slices"
	"sync/atomic"

	"freshet/ringbuf"
)

// A catchup belongs to a client that was on a lost branch of the log, and has seen the events that
// were merged from it. Until it has passed them all, its ids consist of two positions, so that it
// can resume at any relay.
type catchup struct {
	lost    ringbuf.Position // of the last event that it has seen on the branch
	skip    []uint64         // sequences of events that it has seen, ascending; shared, never written
	missing bool             // more events of the branch may still be merged
	added   *stateProgress   // of keys that it added meanwhile; nil = none
}

// catchupOf returns the catchup for a route; nil = none is needed.
func catchupOf(r ringbuf.Route) *catchup {
	if r.Lost == (ringbuf.Position{}) && len(r.Skip) == 0 {
		return nil
	}
	return &catchup{lost: r.Lost, skip: r.Skip, missing: r.Missing}
}

// pass moves behind the event seq, and reports whether the catchup is over.
func (c *catchup) pass(seq uint64) (over bool) {
	for len(c.skip) > 0 && c.skip[0] <= seq {
		c.skip = c.skip[1:]
	}
	return len(c.skip) == 0 && !c.missing
}

// hasSeen reports whether the client got the event on a lost branch, and does not need it again.
func (r *reader) hasSeen(e *ringbuf.Event) bool {
	c := r.catchup
	if c == nil {
		return false
	}
	_, seen := slices.BinarySearch(c.skip, e.At.Seq)
	if seen && c.added != nil && !c.added.knows(e) {
		// A state leaves out the keys that change after its cursor, so their values must come here.
		key, _ := ringbuf.KeyOf(e.Body)
		newest, ok := r.ring.Newest(string(key))
		return !ok || newest.At != e.At
	}
	return seen
}

// catchups counts a topic's readers and beginnings that have a catchup.
type catchups struct {
	atomic.Int32
	linearAfter atomic.Uint64 // no event after this sequence was merged from a lost branch
	mergedUpTo  atomic.Uint64 // see Set.LogMergedUpTo; unlike linearAfter, 0 unless there was a merge
}

func (cs *catchups) any() bool { return cs.Load() > 0 }

func (r *reader) setCatchup(c *catchup) {
	if c != nil {
		r.sub.topic.catchups.Add(1)
	}
	if r.catchup != nil {
		if r.sub.topic.catchups.Add(-1); c != nil {
			c.added = r.catchup.added
		}
	}
	r.catchup = c
}

// moveTo moves the reader from an earlier revision of the log to the current one.
func (r *reader) moveTo(log *revision) {
	s := r.sub
	if r.ending = log.ending; r.ending != notEnding {
		return
	}
	redirects, known := log.since(s.revision)
	ring, at := r.ring, s.cursor
	s.revision, r.ring = log.number, log.ring
	if r.leftOutUpTo != (ringbuf.Cursor{}) {
		r.leftOutUpTo = r.ring.Latest()
	}
	if known {
		r.follow(redirects)
	} else {
		r.startOver("", gapUnknown) // the ring that knew the id is forgotten
	}
	if r.state != nil && (r.ring != ring || s.cursor != at) {
		r.restartState()
	}
}

func (r *reader) follow(redirects []*redirect) {
	for _, d := range redirects {
		if d.extends {
			continue
		}
		place := ringbuf.Place{At: d.ring.Before(r.sub.cursor)}
		if r.catchup != nil {
			place.Lost = r.catchup.lost
		}
		if d.merged && place.Lost == (ringbuf.Position{}) {
			continue
		}
		route := d.routeFrom(place)
		if route.Found == ringbuf.Known {
			r.sub.cursor = ringbuf.CursorAfter(route.After)
			if r.setCatchup(catchupOf(route)); route.Vanished {
				r.recoverFromGap(place.String(), gapUnknown)
			}
			continue
		}
		if at, ok := r.bridge(r.ring, place.String(), math.MaxUint64); ok {
			r.sub.cursor = at
		} else {
			r.startOver(place.String(), gapReasonOf(route.Found))
		}
		return
	}
}

// startOver continues with a gap and the oldest event.
func (r *reader) startOver(lastEventID string, why gapReason) {
	r.leaveArchive()
	r.setCatchup(nil)
	r.sub.cursor = r.ring.Oldest()
	r.recoverFromGap(lastEventID, why)
}

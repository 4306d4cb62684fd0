package ringbuf

import "unsafe"

// A view has the events of a ring, for readers. Writers append to its last segment and to its table of ids.
// For all other changes they publish a new view.
type view struct {
	segs    []*segment // consecutive; only the last can be empty
	lineage lineage
	ids     *idTable // nil: no event has an id of the origin
	evicted evictedID
}

// evictedID is the id of the newest event that is no longer in memory. A client that has seen all events up to this one
// resumes without a gap.
type evictedID struct {
	seq uint64
	id  string // "" = the origin gave it none
}

const maxGuesses = 4

// find returns the index of the segment with the event seq, which must be in memory.
func (v *view) find(seq uint64) int {
	lo, hi := 0, len(v.segs)-1
	if v.segs[hi].first <= seq {
		return hi // as for most readers
	}
	// Here segs[lo].first <= seq < segs[hi].first. If all events have much the same size, so have the
	// segments in events, and one or two guesses find the right one. Otherwise it is found by halving.
	for step := 0; hi-lo > 1; step++ {
		mid := int(uint(lo+hi) / 2)
		if step < maxGuesses {
			first := v.segs[lo].first
			guess := lo + int((seq-first)*uint64(hi-lo)/(v.segs[hi].first-first))
			mid = min(max(guess, lo+1), hi-1)
		}
		if v.segs[mid].first <= seq {
			lo = mid
		} else {
			hi = mid
		}
	}
	return lo
}

// entry returns the segment with the event seq, and the event's index there.
func (v *view) entry(seq uint64) (*segment, int) {
	s := v.segs[v.find(seq)]
	return s, int(seq - s.first)
}

// event returns the event seq, which must be in memory.
func (v *view) event(seq uint64) Event {
	s, i := v.entry(seq)
	return s.event(i, v.lineage.at(seq))
}

// stop returns the sequence after the last event of segment i, up to head.
func (v *view) stop(i int, head uint64) uint64 {
	if i+1 < len(v.segs) {
		return min(v.segs[i+1].first, head+1)
	}
	return head + 1
}

// holds reports whether the event seq is still in memory. It must not be after the head.
func (v *view) holds(seq uint64) bool {
	return len(v.segs) > 0 && seq >= v.segs[0].first
}

// hasID reports whether the event seq is in memory and has this id from the origin. It must not be after the
// head.
func (v *view) hasID(seq uint64, id string) bool {
	if !v.holds(seq) {
		return false
	}
	s, i := v.entry(seq)
	return string(s.originID(i)) == id
}

// footprint returns the size of the view's memory in bytes, without the segments.
func (v *view) footprint() int {
	n := int(unsafe.Sizeof(*v)) + cap(v.segs)*int(unsafe.Sizeof((*segment)(nil))) +
		cap(v.lineage)*int(unsafe.Sizeof(Branch{})) + len(v.evicted.id)
	if v.ids != nil {
		n += v.ids.footprint()
	}
	return n
}

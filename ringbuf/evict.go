package ringbuf

import (
	"math"
	"time"
)

// count returns how many events the ring has. Only writers may call it.
func (r *Ring) count() int { return int(r.head.Load() + 1 - r.oldest.Load()) }

// makeRoom evicts events until another one, of size bytes and committed at ms, is within the limits.
func (r *Ring) makeRoom(size int, ms int64) {
	l := &r.limits
	for n := r.count(); n > 0 && (l.Events > 0 && n >= l.Events || l.Bytes > 0 && r.size()+size > l.Bytes); n-- {
		r.evict()
	}
	r.expire(ms)
}

// expire evicts events that are older than Limits.Age at ms.
func (r *Ring) expire(ms int64) {
	if r.limits.Age <= 0 {
		return
	}
	v := r.view.Load()
	for r.count() > 0 {
		s, i := v.entry(r.oldest.Load())
		if s.commit(i) >= ms-r.limits.Age.Milliseconds() {
			return
		}
		r.evict()
	}
}

// evict makes the oldest event invisible. dropSegments frees the memory.
func (r *Ring) evict() {
	v := r.view.Load()
	oldest := r.oldest.Load()
	s, i := v.entry(oldest)
	size := s.stop(i) - s.start(i)
	if keys := r.state.Load(); keys != nil {
		if !keys.appending {
			keys.mu.Lock()
			defer keys.mu.Unlock() // its readers must see oldest move with it
			defer keys.tidy(&r.limits)
		}
		keys.evict(oldest, func() Event { return s.event(i, v.lineage.at(oldest)) })
	}
	if r.FollowsSkip() {
		r.skippedAt.Store(0)
	}
	r.oldest.Store(oldest + 1)
	r.bytes.Add(-int64(size))
}

// dropSegments frees the segments whose events are all evicted.
func (r *Ring) dropSegments() {
	v := r.view.Load()
	if len(v.segs) == 0 {
		return
	}
	head, oldest := r.head.Load(), r.oldest.Load()
	n := 0
	for n < len(v.segs) && v.stop(n, head) <= oldest {
		n++
	}
	if n == 0 {
		return
	}
	for _, s := range v.segs[:n] {
		r.segBytes -= s.footprint()
	}
	next := *v
	// This is a copy: an array that is shared with the old view would keep the segments in memory.
	next.segs = append(make([]*segment, 0, len(v.segs)-n), v.segs[n:]...)
	if next.ids != nil && len(next.segs) > 0 {
		first := next.segs[0].first
		if held := head + 1 - first; uint64(len(next.ids.slots)) > max(8*held, minSlots) {
			next.ids = next.ids.rebuilt(first)
		}
	}
	r.publish(next)
}

// Expire evicts the events that are older than Limits.Age, and returns how many bytes of memory it has freed. Append
// does the same, so only quiet topics need it.
func (r *Ring) Expire(now time.Time) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.Footprint()
	r.expire(now.UnixMilli())
	r.dropSegments()
	r.tidy()
	return before - r.Footprint()
}

// Tidy frees unused memory, and evicts nothing. Call it now and then for quiet topics.
func (r *Ring) Tidy() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tidy()
}

// Compact frees the unused parts of the first and the last segment, which Tidy leaves unless they
// are most of the ring's memory.
func (r *Ring) Compact() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.compact()
}

func (r *Ring) tidy() {
	r.compactSparse()
	if p := r.deflated.Load(); p != nil {
		p.dropBefore(r.oldest.Load())
		p.dropIfUnused()
	}
}

// compactSparse compacts if most of the memory is unused.
func (r *Ring) compactSparse() {
	if kept := int(r.bytes.Load()) + indexSize*r.count(); 4*kept < r.segBytes {
		r.compact()
	}
}

// Trim frees memory until the footprint is at most target bytes, or no events are left. It frees unused
// memory first, then the oldest events, one segment after the other, and in the end the state. It returns how
// many bytes it has freed.
func (r *Ring) Trim(target int) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.Footprint()
	if before > target {
		r.compact()
	}
	for r.Footprint() > target && r.count() > 0 {
		v := r.view.Load()
		for stop := v.stop(0, r.head.Load()); r.oldest.Load() < stop; {
			r.evict()
		}
		r.dropSegments()
	}
	if r.Footprint() > target {
		r.dropState(Everything)
	}
	r.dropDeflated(r.oldest.Load())
	return before - r.Footprint()
}

// EvictTo(Everything) evicts all events, and the state, too.
const Everything = math.MaxUint64

// EvictTo evicts the events up to the one with sequence seq. The state stays.
func (r *Ring) EvictTo(seq uint64) {
	if seq == Everything {
		r.Forget()
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.count() > 0 && r.oldest.Load() <= seq {
		r.evict()
	}
	r.freeEvicted()
}

func (r *Ring) freeEvicted() {
	r.dropSegments()
	r.compactSparse()
	r.dropDeflated(r.oldest.Load())
	r.updateFootprint()
}

// Limits returns the ring's current limits.
func (r *Ring) Limits() Limits {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.limits
}

// SetLimits changes the limits, and evicts what exceeds them. Age applies from the next Append or
// Expire.
func (r *Ring) SetLimits(l Limits) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.limits = l
	if s := r.state.Load(); s != nil {
		s.mu.Lock()
		s.limit(&l)
		s.mu.Unlock()
	}
	for r.count() > 1 && (l.Events > 0 && r.count() > l.Events || l.Bytes > 0 && r.size() > l.Bytes) {
		r.evict()
	}
	r.freeEvicted()
}

// Forget evicts all events and the state, and returns how many bytes of memory it has freed. The ring still knows the
// head, the lineage and the id of the newest event, so a client that has seen that event resumes without a gap.
func (r *Ring) Forget() int { return r.Trim(0) }

// compact moves the events of the first and the last segment to segments without unused memory.
func (r *Ring) compact() {
	v := r.view.Load()
	if len(v.segs) == 0 || r.count() == 0 {
		return
	}
	next := *v
	next.segs = append(make([]*segment, 0, len(v.segs)), v.segs...)
	for _, i := range []int{0, len(v.segs) - 1} {
		s := next.segs[i]
		first := max(s.first, r.oldest.Load())
		at := int(first - s.first)
		need := s.end - s.start(at) + indexSize*(s.n-at)
		if 8*need > 7*len(s.buf) {
			continue // it would save little
		}
		smaller := newSegment(need, first, s.commit(at))
		smaller.copyFrom(s, first)
		next.segs[i] = smaller
		r.segBytes += smaller.footprint() - s.footprint()
	}
	r.publish(next)
}

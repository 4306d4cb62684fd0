package ringbuf

import (
	"bytes"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"unsafe"
)

// A state is the log compacted by key: each key's newest event, which is a value or a tombstone.
// It outlives the ring's events: when one of its events is evicted, the state keeps a copy.
//
//	order   k1@3  (k2@4)  k4@5 | (k3@8)  k2@9  k3@12        ( ) superseded
//	        evicted: copies    | inRing
//
// After a snapshot (see MarkSnapshot) nothing is compacted: every event is a value, until the next
// snapshot comes or the limits are exceeded.
//
// The values depend only on the log and its limits, not on which events were evicted. So all relays
// that have the log have the same ones, unless one has called DropState.
type state struct {
	// The state is partial while lostBefore > restated.
	lostBefore atomic.Uint64 // values before this sequence may be missing
	restated   atomic.Uint64 // events before this sequence do not matter to the state

	gap atomic.Uint64 // the newest gap of the origin that names no key; 0 = none

	// Writers hold the ring's mu and this one, briefly. Readers hold this one only.
	mu sync.RWMutex
	keyIndex
	order  []slot // ascending by sequence
	roles  roles  // of order
	inRing int    // index of the first slot whose event the ring has
	unused int    // superseded slots before inRing

	keyGaps    map[*keyed]uint64 // for values that precede a gap of their own key, the first such gap
	lastKeyGap uint64            // the newest gap that keyGaps has had

	values     tally
	tombstones tally
	cause      Cause  // of the last loss to the limits
	appending  bool   // the writer holds mu until endAppend
	snapshot   bool   // the first value is a snapshot
	unkeyed    uint64 // the newest evicted event that has no key and is not a value

	// A publisher's snapshot of a partial state begins with a GapEvicted and a Reset.
	evictedGap uint64 // the newest such gap; 0 = none
	reset      uint64 // the newest Reset that directly follows one; 0 = none
}

// A slot is an event that has a key, is a control event, or follows a snapshot.
type slot struct {
	seq    uint64
	record *keyed // nil = the event has no key
	copy   *Event // nil = the ring has the event, or it is superseded
	size   uint32 // as subscribers get it
	role   role
	remove bool // the event removes its key
}

type role uint8

const (
	superseded role = iota
	value
	tombstone
)

// A tally counts the slots of one role.
type tally struct {
	count, bytes   int
	copies, copied int // count and bytes of those that are evicted
	first          int // no earlier slot has the role
}

const (
	stateShare     = 2 // values take at most 1/stateShare of Limits.Bytes; the rest is for the log
	tombstoneShare = 8 // evicted tombstones take at most this share, in addition to Limits.Bytes
)

func newState(floor, unkeyed uint64) *state {
	s := &state{unkeyed: unkeyed}
	s.id, s.floor = indexIDs.Add(1), floor
	s.control = keyed{slot: noSlot, newest: floor, evicted: floor}
	return s
}

// ensureState returns the state, which exists from its first use. The caller holds r.mu.
func (r *Ring) ensureState() *state {
	s := r.state.Load()
	if s == nil {
		s = newState(r.unindexed.Load(), r.oldest.Load()-1)
		r.state.Store(s)
	}
	return s
}

// index adds an event to the state, just before it becomes visible. The state stays locked until
// endAppend, so that a batch pays for the lock once.
func (r *Ring) index(body []byte, seq uint64, size int) {
	h := HeaderOf(body)
	if s := r.state.Load(); h.isPlain() && (s == nil || !s.snapshot) {
		return
	}
	s := r.ensureState()
	if !s.appending {
		s.mu.Lock()
		s.appending = true
	}
	s.add(&h, seq, size, r.limits.Keys > 0)
	s.limitValues(&r.limits)
	if (h.Op != OpControl || h.Partial) && r.limits.Keys > 0 && !r.hasKeys.Load() {
		r.hasKeys.Store(true)
	}
}

// endAppend lets readers into the state again.
func (r *Ring) endAppend() {
	s := r.state.Load()
	if s == nil {
		return
	}
	if s.appending {
		s.tidy(&r.limits)
		s.appending = false
		s.mu.Unlock()
	}
	r.updateFootprint()
}

// add appends a slot. Unless current is set, the event is only indexed.
func (s *state) add(h *Header, seq uint64, size int, current bool) {
	if h.Mark == Replaces && current {
		for i := min(s.first(value), s.first(tombstone)); i < len(s.order); i++ {
			s.supersede(i)
		}
		s.snapshot = true
		raise(&s.restated, seq)
	}
	next := slot{seq: seq, size: uint32(size), remove: h.Op == OpRemove}
	if h.Reason == GapOrigin {
		s.addGap(h.GapKey, seq)
	}
	if h.Op == OpControl {
		next.record, current = &s.control, false
		if h.Reason == GapEvicted {
			s.evictedGap = seq
		} else if string(h.Type) == stateType && s.evictedGap == seq-1 {
			s.reset = seq
		}
		if s.snapshot || h.Partial { // after a snapshot, each skipped event would have been a value
			s.cause = LostElsewhere
			raise(&s.lostBefore, seq+1)
		}
	} else if len(h.Key) > 0 {
		next.record = s.record(h.Key)
	}
	switch {
	case !current:
	case s.snapshot, next.record != nil && !next.remove:
		next.role = value
	case next.record != nil:
		next.role = tombstone
	}
	if k := next.record; k != nil {
		if k.appended(seq); k.slot != noSlot && !s.snapshot {
			s.supersede(int(k.slot))
		}
		if next.role != superseded {
			k.slot = int32(len(s.order))
		}
	}
	s.roles.set(len(s.order), next.role)
	s.order = append(s.order, next)
	s.count(&next, +1)
	if n := h.Restated; h.Mark == Completes && n <= s.values.count {
		raise(&s.restated, seq+1-uint64(n))
		if s.reset == seq-uint64(n) && !s.snapshot {
			s.dropBeforeReset()
		}
	}
}

// dropBeforeReset drops the values that a publisher's snapshot has not restated, as subscribers do. An owner
// with smaller limits has lost those keys, and so could not remove them. A view's Reset is followed by removals.
func (s *state) dropBeforeReset() {
	for end := s.after(s.reset); s.first(value) < end; {
		s.supersede(s.first(value))
	}
}

// raise sets a number that has one writer to at least n.
func raise(number *atomic.Uint64, n uint64) {
	if n > number.Load() {
		number.Store(n)
	}
}

func (s *state) tally(of role) *tally {
	if of == value {
		return &s.values
	}
	return &s.tombstones
}

// count adds a slot to the tally of its role, or subtracts it.
func (s *state) count(e *slot, sign int) {
	if e.role == superseded {
		return
	}
	t := s.tally(e.role)
	t.count += sign
	t.bytes += sign * int(e.size)
	if e.copy != nil {
		t.copies += sign
		t.copied += sign * int(e.size)
	}
}

// first returns the index of the oldest slot with a role, or len(s.order).
func (s *state) first(of role) int {
	t := s.tally(of)
	for t.first < len(s.order) && s.order[t.first].role != of {
		t.first++
	}
	return t.first
}

// after returns the index of the first slot after a sequence.
func (s *state) after(seq uint64) int {
	return sort.Search(len(s.order), func(i int) bool { return s.order[i].seq > seq })
}

// supersede takes slot i out of the state.
func (s *state) supersede(i int) {
	e := &s.order[i]
	if e.role == superseded {
		return
	}
	s.count(e, -1)
	e.role, e.copy = superseded, nil
	s.roles.set(i, superseded)
	if k := e.record; k != nil && int(k.slot) == i {
		k.slot = noSlot
		delete(s.keyGaps, k)
		s.forgetUnused(k)
	}
	if i < s.inRing {
		if s.unused++; e.record == nil {
			s.unkeyed = max(s.unkeyed, e.seq)
		}
	}
}

// limit drops the oldest values and tombstones that exceed the limits.
func (s *state) limit(l *Limits) {
	s.limitValues(l)
	s.tidy(l)
}

func (s *state) limitValues(l *Limits) {
	for v := &s.values; ; s.dropOldest() {
		most := max(l.Keys, 0)
		if s.snapshot {
			most = max(most, l.Events)
		}
		if v.count <= most && (l.Bytes <= 0 || v.bytes <= l.Bytes/stateShare || v.count <= 1) {
			break
		}
		if s.cause = LostToBytes; v.count > most {
			s.cause = LostToKeys
		}
	}
}

// tidy limits what evictions leave behind: tombstones and unused slots.
func (s *state) tidy(l *Limits) {
	for t := &s.tombstones; t.copies > max(l.Keys, 0) || l.Bytes > 0 && t.copied > l.Bytes/tombstoneShare; {
		s.supersede(s.first(tombstone))
	}
	if s.unused > 8+len(s.order)/3 {
		s.compact()
	}
	s.first(value) // readers begin there, and cannot move it themselves
}

// dropOldest loses the oldest value. After a snapshot it falls back to compacting by key instead:
// only each key's newest event is of any use without all that came before it.
func (s *state) dropOldest() {
	first := s.first(value)
	raise(&s.lostBefore, s.order[first].seq+1)
	if !s.snapshot {
		s.supersede(first)
		return
	}
	s.snapshot, s.tombstones.first = false, 0
	for i := first; i < len(s.order); i++ {
		if e := &s.order[i]; e.record == nil || int(e.record.slot) != i {
			raise(&s.lostBefore, e.seq+1)
			s.supersede(i)
		} else if e.remove {
			s.count(e, -1)
			e.role = tombstone
			s.roles.set(i, tombstone)
			s.count(e, +1)
		}
	}
}

// evict is told of each event that leaves the ring. It calls event if the state needs a copy.
func (s *state) evict(seq uint64, event func() Event) {
	if s.inRing == len(s.order) || s.order[s.inRing].seq != seq {
		s.unkeyed = seq
		return
	}
	e := &s.order[s.inRing]
	s.inRing++
	if k := e.record; k != nil {
		k.evict(seq)
		s.forgetUnused(k)
	}
	if e.role == superseded {
		if s.unused++; e.record == nil || e.record == &s.control {
			s.unkeyed = seq
		}
		return
	}
	kept := event().clone()
	s.count(e, -1)
	e.copy = &kept
	s.count(e, +1)
}

// compact removes the unused slots.
func (s *state) compact() {
	kept := s.order[:0]
	for i := range s.inRing {
		if s.order[i].role != superseded {
			kept = append(kept, s.order[i])
		}
	}
	kept = append(kept, s.order[s.inRing:]...)
	s.values.first, s.tombstones.first = len(kept), len(kept)
	s.roles = s.roles[:0]
	for i := range kept {
		if e := &kept[i]; e.role != superseded {
			s.roles.set(i, e.role)
			t := s.tally(e.role)
			if t.first = min(t.first, i); e.record != nil {
				e.record.slot = int32(i)
			}
		}
	}
	clear(s.order[len(kept):])
	if len(kept) == 0 {
		kept, s.roles = nil, nil
	} else if len(kept) < cap(kept)/3 {
		kept, s.roles = slices.Clone(kept), slices.Clone(s.roles)
	}
	s.order, s.inRing, s.unused = kept, s.inRing-s.unused, 0
	s.shrink()
}

// clone returns the event with bytes of its own.
func (e Event) clone() Event {
	e.Wire = bytes.Clone(e.Wire)
	e.cut(len(e.Body), len(e.ID))
	return e
}

// footprint returns about how much memory the state takes, in bytes.
func (s *state) footprint() int {
	if s == nil {
		return 0
	}
	const perEvent = 12 // in keyed.earlier
	const perCopy = int(unsafe.Sizeof(Event{})) + 16
	return int(unsafe.Sizeof(*s)) + s.keyIndex.footprint() + len(s.keyGaps)*32 +
		cap(s.order)*int(unsafe.Sizeof(slot{})) + cap(s.roles)*int(unsafe.Sizeof(s.roles[0])) + (len(s.order)-s.inRing)*perEvent +
		s.values.copied + s.tombstones.copied + (s.values.copies+s.tombstones.copies)*perCopy
}

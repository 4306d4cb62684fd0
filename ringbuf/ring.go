package ringbuf

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"
)

// Limits limit the events that a ring shows. Before an event becomes visible that would exceed them, older
// events are evicted.
type Limits struct {
	Events int           // how many; 0 = no limit
	Bytes  int           // size of all events as subscribers get them; 0 = no limit. The ring always keeps the newest event
	Age    time.Duration // since the commit, to the millisecond; 0 = no limit
	// Keys is how many keys have a newest event that is kept, whatever its age. These events count towards Bytes. 0 =
	// none, so the state is always empty.
	Keys int
}

// An Entry is an event to be appended.
type Entry struct {
	// Body is the event as subscribers get it, without the id line and the blank line, which the ring adds.
	// It consists of whole lines, and is copied.
	Body []byte

	// ID is the origin's id; "" = none. It becomes the event's id if a client can send it back
	// (sse.UsableID), no event in the ring has it, and it is not the text of a position in the ring's
	// lineage. Otherwise the event's position becomes its id.
	ID string

	// Settled says that another ring of the topic has accepted the ID. This ring then uses it even if one of its events
	// has it, too: the other ring may have evicted that event.
	Settled bool

	// Last says that the topic ends with this event. The ring ignores it; it is for those who commit the event.
	Last bool

	// Expiry says that a relay has removed an old key. Such an event does not count for Ring.LastEvent.
	Expiry bool

	// Commit is the time of the commit, to the millisecond. If it is before that of the previous event, the ring uses
	// that one.
	Commit time.Time
}

// A Ring is the log of one topic. Make one with New.
type Ring struct {
	// Read by anybody, written under mu. An event is visible once head has reached it. Writers store a view
	// that has the event before they store head, and store oldest before they remove older events from the
	// view. Readers load head, view and oldest in this order.
	head      atomic.Uint64 // sequence of the newest event
	view      atomic.Pointer[view]
	oldest    atomic.Uint64 // sequence of the oldest event kept; head+1 = none
	bytes     atomic.Int64  // of the events from oldest to head
	footprint atomic.Int64  // bytes of memory
	beside    atomic.Int64  // see SetBeside
	watchers  atomic.Pointer[[]*watcher]
	deflated  atomic.Pointer[deflated] // nil = no subscriber wanted compressed events yet

	state      atomic.Pointer[state] // nil = no event had a key
	unindexed  atomic.Uint64         // without a state: events up to here may have had any key
	hasKeys    atomic.Bool
	skippedAt  atomic.Int64  // see SkippedAt; Unix milliseconds
	superseded atomic.Uint64 // an older event with the id of the one that becomes visible next; see search
	lastEvent  atomic.Int64  // see LastEvent; Unix milliseconds

	// mu is held by the writer. Readers never lock it.
	mu       sync.Mutex
	segBytes int   // memory of the view's segments
	newest   int64 // commit time of the newest event; Unix milliseconds
	limits   Limits
	window   int32 // see SetWindow
}

// New returns an empty ring. Its next event comes after head, in the same epoch. For a new topic, head is {epoch, 0}.
//
// A ring that continues the log of another one also needs its branches. Without them, or if they do not fit head, the
// ring assumes that head's epoch began with the first event.
func New(limits Limits, head Position, branches ...Branch) *Ring {
	r := &Ring{limits: limits, newest: math.MinInt64}
	l := lineage(slices.Clone(branches))
	if !l.leadsTo(head) {
		l = lineage{{Epoch: head.Epoch, First: 1}}
	}
	r.head.Store(head.Seq)
	r.oldest.Store(head.Seq + 1)
	r.unindexed.Store(head.Seq)
	r.publish(view{lineage: l})
	return r
}

// Append appends one event, wakes the watchers, and returns the event's position.
func (r *Ring) Append(e Entry) Position {
	e.check()
	r.mu.Lock()
	r.append(&e, 0)
	r.endAppend()
	r.noteAppended()
	at := r.Head()
	r.mu.Unlock()
	r.wake()
	return at
}

// AppendAll appends events and wakes the watchers once. It returns the position of the last event; the others come
// right before it, in the same epoch. Without entries it returns the head. If the events exceed the limits, the ring
// evicts the first of them at once.
func (r *Ring) AppendAll(entries []Entry) Position {
	rest := 0
	for i := range entries {
		entries[i].check()
		rest += entries[i].size()
	}
	r.mu.Lock()
	for i := range entries {
		rest -= entries[i].size()
		r.append(&entries[i], rest)
	}
	r.endAppend()
	r.noteAppended()
	at := r.Head()
	r.mu.Unlock()
	if len(entries) > 0 {
		r.wake()
	}
	return at
}

// check panics if the entry is too large, before anything is locked or changed.
func (e *Entry) check() {
	if len(e.Body) > maxBody {
		panic(fmt.Sprintf("ringbuf: a body of %d bytes, above the limit of %d", len(e.Body), maxBody))
	}
}

// size estimates how many bytes of a segment the entry takes.
func (e *Entry) size() int {
	return len(e.Body) + max(len(e.ID), usualID) + idOverhead + indexSize
}

// usualID is the usual length of a position as text.
const usualID = 13

// append makes one entry visible. Entries with about rest bytes follow.
func (r *Ring) append(e *Entry, rest int) {
	v := r.view.Load()
	seq := r.head.Load() + 1
	ms := max(e.Commit.UnixMilli(), r.newest)
	at := Position{Epoch: v.lineage.newest(), Seq: seq}

	var text [maxID]byte
	id := text[:0]
	var own, found bool
	var hash uint32
	var old uint64
	if UsableID(e.ID) && !v.lineage.claims(e.ID) {
		hash = hashID(e.ID)
		old, found = r.lookup(v, seq-1, e.ID, hash)
		if own = e.Settled || !found || old < r.oldest.Load(); own {
			id = append(id, e.ID...)
		}
	}
	if !own {
		id = at.append(id)
	}

	size := len(e.Body) + len(id) + idOverhead
	r.index(e.Body, seq, size)
	r.makeRoom(size, ms)
	heartbeats := 0
	if p := r.deflated.Load(); p != nil {
		heartbeats = p.endSilence(seq)
	}
	r.segmentFor(size, rest, seq, ms).put(e.Body, id, own, heartbeats, ms)
	r.newest = ms
	if !e.Expiry && !IsControl(e.Body) {
		r.lastEvent.Store(ms)
	}
	r.bytes.Add(int64(size))

	// The id goes into the table before the head moves: a reader that sees the event must find its id.
	if own && found {
		r.takeOverID(hash, old, seq)
	} else if own {
		r.addID(hash, seq)
	}
	r.head.Store(seq)
	r.dropSegments()
}

const (
	smallLog   = 4 << 10  // bytes; a smaller log is one segment, and moves to a larger one when that is full
	maxSegment = 64 << 10 // bytes; only a single larger event has a larger segment
)

// segmentFor returns a segment that has room for the event with sequence seq, of size bytes.
func (r *Ring) segmentFor(size, rest int, seq uint64, ms int64) *segment {
	v := r.view.Load()
	if n := len(v.segs); n > 0 && v.segs[n-1].fits(size, ms) {
		return v.segs[n-1]
	}
	next := *v
	need := size + indexSize
	kept := int(r.bytes.Load()) + indexSize*r.count()
	if all := kept + need; all <= smallLog {
		if s := r.merge(max(all*3/2, min(all+rest, smallLog)), v, ms); s != nil {
			next.segs = []*segment{s}
			r.segBytes = s.footprint()
			r.publish(next)
			return s
		}
	}
	// The size of a segment depends on that of the log, so that the unused part of the last segment and the
	// evicted part of the first stay small in comparison.
	most := maxSegment
	if r.limits.Bytes > 0 {
		most = min(most, max(smallLog/2, r.limits.Bytes/16))
	}
	s := newSegment(max(need, min(most, max(kept/4, need+rest))), seq, ms)
	next.segs = append(append(make([]*segment, 0, len(v.segs)+1), v.segs...), s)
	r.segBytes += s.footprint()
	r.publish(next)
	return s
}

// merge returns a segment of size bytes with all events of the ring. It returns nil if the segment could not
// hold the commit time ms as well.
func (r *Ring) merge(size int, v *view, ms int64) *segment {
	seq, head := r.oldest.Load(), r.head.Load()
	base := ms
	if seq <= head {
		s, i := v.entry(seq)
		base = s.commit(i)
	}
	if uint64(ms-base) > math.MaxUint32 {
		return nil
	}
	fresh := newSegment(size, seq, base)
	if seq <= head {
		for _, s := range v.segs[v.find(seq):] {
			fresh.copyFrom(s, max(seq, s.first))
		}
	}
	return fresh
}

// Begin starts an epoch with the next event. If the epoch has begun already, Begin does nothing and returns false.
func (r *Ring) Begin(epoch uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	next := *r.view.Load()
	if next.lineage.branch(epoch) >= 0 {
		return false
	}
	next.lineage = next.lineage.begin(epoch, r.head.Load(), r.oldest.Load())
	r.publish(next)
	return true
}

// publish makes next the view that readers see. It also updates the footprint, and remembers the id of the
// newest event that is gone.
func (r *Ring) publish(next view) {
	head := r.head.Load()
	first := head + 1
	if len(next.segs) > 0 {
		first = next.segs[0].first
	}
	if old := r.view.Load(); old != nil && old.holds(first-1) && first-1 <= head {
		s, i := old.entry(first - 1)
		next.evicted = evictedID{seq: first - 1, id: string(s.originID(i))}
	}
	if len(next.segs) == 0 {
		next.segs, next.ids = nil, nil
	}
	r.view.Store(&next)
	r.updateFootprint()
}

// updateFootprint counts the memory that the ring holds.
func (r *Ring) updateFootprint() {
	n := int(unsafe.Sizeof(*r)) + r.segBytes + r.view.Load().footprint() + r.state.Load().footprint()
	if w := r.watchers.Load(); w != nil {
		n += watchersFootprint(*w)
	}
	r.footprint.Store(int64(n))
}

// Head returns the position of the newest event, evicted or not.
func (r *Ring) Head() Position {
	head := r.head.Load()
	return r.view.Load().lineage.at(head)
}

// Len returns how many events the ring has.
func (r *Ring) Len() int {
	head := r.head.Load()
	return int(head + 1 - min(r.oldest.Load(), head+1))
}

// Bytes returns the size of all events as subscribers get them, including the older ones that the state keeps. It locks
// the ring.
func (r *Ring) Bytes() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.size()
}

func (r *Ring) size() int {
	size := int(r.bytes.Load())
	if s := r.state.Load(); s != nil {
		size += s.values.copied
	}
	return size
}

// Footprint returns the size of the ring's memory in bytes, including what SetBeside has added.
func (r *Ring) Footprint() int { return int(r.footprint.Load() + r.beside.Load()) }

// SetBeside says how many bytes of memory others hold for the ring's events.
func (r *Ring) SetBeside(bytes int) { r.beside.Store(int64(bytes)) }

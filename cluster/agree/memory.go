package agree

import (
	"container/heap"
	"math/bits"
	"time"

	"freshet/ringbuf"
)

// Eviction by age and under the memory limit is decided here; see Relay.Retain. Every change of a
// topic ends in account, which weighs the topic and ranks it in one queue. While the sum exceeds
// the limit, flush evicts from the first topic of the queue. The order is by priority, then stage,
// then size, then the time of the last event. Only the last two stages come after all priorities:
// without them, a topic could not serve its subscribers at all.

// A stage is what a topic loses next.
type stage uint8

const (
	unwatchedBacklog stage = iota // the older half of a log above smallLog
	watchedBacklog                // the older half of a log above mediumLog
	unwatchedLog                  // all events; by time only, so that new topics replace old ones
	watchedReserve                // the older half of a log above smallLog
	unwatchedState                // the least recently changed keys
	watchedLog                    // the older half, down to the last event
	watchedState
)

const (
	smallLog  = 16 << 10 // bytes of events
	mediumLog = 64 << 10

	// Eviction begins 1/headroom below the limit. In between, subscribers get deliveryTime to read
	// a burst before it is evicted.
	headroom     = 16
	deliveryTime = time.Second

	mostEvictions = 1024             // in one call, so that a lowered limit does not stall commits
	expireEvery   = 10 * time.Second // at most, for each topic
)

// memory is the account of all topics.
type memory struct {
	limit     int // bytes; 0 = Retain was not called
	usage     ringbuf.Usage
	merging   int // the part of usage.Bytes in topics with a staged log
	queue     evictionQueue
	restoring bool // the history is being read
}

// holding is the account of one topic.
type holding struct {
	ring    *ringbuf.Ring // the last to which the rule was applied
	bytes   int           // as counted in Usage.Bytes
	changed instant       // topic.quiet, at most a second behind
	expires instant       // when to look for old events; zero: now
	index   int32         // in the queue; -1 = there is nothing to evict
	rank    rank
	partial bool // as counted in Usage.Partial
	merging bool // as counted in memory.merging
	watch   watchState
}

type rank struct {
	priority ringbuf.Priority
	stage    stage
	size     uint8 // log2 of bytes
}

// Usage returns what the topics hold and have lost since Retain was first called.
func (r *Relay) Usage() ringbuf.Usage { return r.memory.usage }

// account brings a topic's weight and rank up to date.
func (r *Relay) account(t *topic) {
	if r.memory.limit == 0 || r.topics[t.name] != t {
		return
	}
	if t.held == nil {
		if isInternal(t.name) {
			return
		}
		t.held = &holding{index: -1}
	}
	r.shareWatched(t)
	h, ring := t.held, t.log.ring
	if h.ring != ring && ring != nil {
		ring.SetWindow(t.rule.Window)
		h.ring, h.expires = ring, 0
	}
	bytes := 0
	if t.staged != nil {
		bytes = t.staged.weight()
	} else {
		r.evictExpired(t)
	}
	bytes += t.log.weight()
	r.memory.count(h, bytes, ring != nil && ring.Partial(), t.staged != nil)
	if bytes == 0 || t.staged != nil { // a merge needs both logs as they are
		r.memory.queue.remove(h)
	} else {
		r.memory.queue.update(t, t.evictionRank())
	}
}

// closeAccount takes a dropped topic out of the account.
func (r *Relay) closeAccount(t *topic) {
	if h := t.held; h != nil {
		r.memory.count(h, 0, false, false)
		r.memory.queue.remove(h)
	}
}

func (m *memory) count(h *holding, bytes int, partial, merging bool) {
	if h.merging {
		m.merging -= h.bytes
	}
	if merging {
		m.merging += bytes
	}
	m.usage.Bytes += bytes - h.bytes
	if partial && !h.partial {
		m.usage.Partial++
	} else if h.partial && !partial {
		m.usage.Partial--
	}
	h.bytes, h.partial, h.merging = bytes, partial, merging
}

// weight returns the memory that counts towards the limit. What eviction cannot free is left out,
// or it could displace all events: Config.Topics bounds empty logs, and Config.Keys publish keys.
func (l *Log) weight() int {
	if l.ring == nil || l.ring.IsEmpty() {
		return 0
	}
	l.weighRecords()
	return l.ring.Footprint() - l.past.len()*recordMemory
}

func (t *topic) evictionRank() rank {
	events, bytes, watched := t.log.ring.Len(), t.log.ring.LogBytes(), t.watched()
	var next stage
	switch large := events > 1 && bytes > smallLog; {
	case events == 0 && watched:
		next, bytes = watchedState, t.held.bytes
	case events == 0:
		next, bytes = unwatchedState, t.held.bytes
	case !watched && large:
		next = unwatchedBacklog
	case !watched:
		next, bytes = unwatchedLog, 0
	case large && bytes > mediumLog:
		next = watchedBacklog
	case large:
		next = watchedReserve
	default:
		next = watchedLog
	}
	return rank{t.rule.Priority, next, uint8(bits.Len(uint(bytes)))}
}

// evictNext takes one step towards the memory limit, and reports whether it did. steps counts those
// of the current call.
func (r *Relay) evictNext(steps *int) bool {
	m := &r.memory
	// A topic that is being merged is held twice and cannot be evicted. Making up for it would cost
	// other topics their state, including values that they have yet to merge.
	used := m.usage.Bytes - m.merging
	if m.restoring {
		used /= 2 // the history says what was evicted, but only after the events that displaced it
	}
	if used <= m.limit-m.limit/headroom || len(m.queue) == 0 {
		return false
	}
	t := m.queue[0]
	if *steps++; *steps > mostEvictions {
		r.in(t, time.Millisecond)
		return false
	}
	switch l := t.log; t.held.rank.stage {
	case unwatchedState, watchedState:
		keys := l.ring.Keys()
		if l.dropState(l.ring.OldestKeys(1 + keys/4)); keys > 0 {
			r.reportLoss(t, ringbuf.LostToMemory)
		}
	case unwatchedLog:
		l.evict(l.visible)
	default:
		half := l.visible - (l.visible-l.base)/2
		if used <= m.limit && t.open && half > l.before(r.clock.Add(-deliveryTime)) {
			r.in(t, deliveryTime)
			return false
		}
		l.evict(half)
		l.ring.Compact()
	}
	m.usage.Evictions++
	t.mark(r)
	return true
}

// evictExpired evicts events by age. A ring does that itself only when it is appended to.
func (r *Relay) evictExpired(t *topic) {
	h, l, age := t.held, t.log, t.rule.Age
	if age <= 0 || l.base == l.visible {
		return
	}
	if h.expires.IsZero() || !h.expires.After(r.now) {
		if old := l.before(r.clock.Add(-age)); old > l.base {
			l.evict(old)
			t.mark(r)
		}
		oldest, ok := l.ring.At(l.position(l.base + 1))
		if !ok {
			return
		}
		h.expires = r.now.Add(max(expireEvery, oldest.Commit.Add(age+time.Millisecond).Sub(r.clock)))
	}
	r.at(t, h.expires)
}

// evictionQueue is a heap of the topics that have something to evict.
type evictionQueue []*topic

func (q *evictionQueue) update(t *topic, to rank) {
	h := t.held
	if h.index >= 0 && h.rank == to && t.quiet.Sub(h.changed).Abs() < time.Second {
		return
	}
	if h.rank, h.changed = to, t.quiet; h.index < 0 {
		heap.Push(q, t)
	} else {
		heap.Fix(q, int(h.index))
	}
}

func (q *evictionQueue) remove(h *holding) {
	if h.index >= 0 {
		heap.Remove(q, int(h.index))
	}
}

func (q evictionQueue) Len() int { return len(q) }

func (q evictionQueue) Less(i, j int) bool {
	switch a, b := q[i].held, q[j].held; {
	case (a.rank.stage < watchedLog) != (b.rank.stage < watchedLog):
		return a.rank.stage < watchedLog
	case a.rank.priority != b.rank.priority:
		return a.rank.priority < b.rank.priority
	case a.rank.stage != b.rank.stage:
		return a.rank.stage < b.rank.stage
	case a.rank.size != b.rank.size:
		return a.rank.size > b.rank.size
	default:
		return a.changed.Before(b.changed)
	}
}

func (q evictionQueue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].held.index, q[j].held.index = int32(i), int32(j)
}

func (q *evictionQueue) Push(x any) {
	t := x.(*topic)
	t.held.index = int32(len(*q))
	*q = append(*q, t)
}

func (q *evictionQueue) Pop() any {
	last := len(*q) - 1
	t := (*q)[last]
	(*q)[last], t.held.index = nil, -1
	*q = (*q)[:last]
	return t
}

package agree

import (
	"time"

	"freshet/ringbuf"
)

// Eviction by age and under the memory limit is decided here; see Relay.Retain. Every change of a
// topic ends in account, which weighs the topic and ranks it in one queue. While the sum exceeds
// the limit, flush evicts from the first topic of the queue.

const (
	mostEvictions = 1024             // in one call, so that a lowered limit does not stall commits
	expireEvery   = 10 * time.Second // at most, for each topic
)

// memory is the account of all topics.
type memory struct {
	limit     int // bytes; 0 = Retain was not called
	usage     ringbuf.Usage
	merging   int // the part of usage.Bytes in topics with a staged log
	queue     ringbuf.EvictionQueue[*topic]
	restoring bool // the history is being read
}

// holding is the account of one topic.
type holding struct {
	ring    *ringbuf.Ring // the last to which the rule was applied
	bytes   int           // as counted in Usage.Bytes
	expires instant       // when to look for old events; zero: now
	queued  ringbuf.Candidate[*topic]
	partial bool // as counted in Usage.Partial
	merging bool // as counted in memory.merging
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
		t.held = &holding{queued: ringbuf.Candidate[*topic]{Owner: t}}
	}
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
	if t.staged != nil { // a merge needs both logs as they are
		bytes = 0
	}
	r.memory.queue.Update(&h.queued, ring, ringbuf.Demand{
		Priority: t.rule.Priority, Watched: t.watched(), Bytes: bytes, Changed: time.Duration(t.quiet),
	})
}

// closeAccount takes a dropped topic out of the account.
func (r *Relay) closeAccount(t *topic) {
	if h := t.held; h != nil {
		r.memory.count(h, 0, false, false)
		r.memory.queue.Remove(&h.queued)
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
	next := m.queue.Next(used, m.limit)
	if next == nil {
		return false
	}
	t, l := next.Owner, next.Owner.log
	if *steps++; *steps > mostEvictions {
		r.in(t, time.Millisecond)
		return false
	}
	switch e := next.Eviction(l.ring); {
	case e.State > 0:
		keys := l.ring.Keys()
		if l.dropState(e.State); keys > 0 {
			r.reportLoss(t, ringbuf.LostToMemory)
		}
	case used <= m.limit && t.open && e.IsEarly(l.ring, r.clock):
		r.in(t, ringbuf.DeliveryTime)
		return false
	default:
		l.evict(e.Events)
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

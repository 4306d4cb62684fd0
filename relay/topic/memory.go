package topic

import (
	"sync"
	"sync/atomic"
	"time"

	"freshet/ringbuf"
)

// A trimmer applies the eviction policy of package ringbuf on behalf of Logs that have none. After
// Set.Retain it is idle.
type trimmer struct {
	// mu guards what follows, and each topic's weight. It is taken after topic.mu.
	mu    sync.Mutex
	bytes int // sum of the weights
	queue ringbuf.EvictionQueue[*topic]
}

// A weight is a topic's part of Config.Memory.
type weight struct {
	bytes   int
	changed time.Duration // the commit time of its newest event, since 1970
	queued  ringbuf.Candidate[*topic]
}

// weigh ranks the log after a change. The caller holds t.mu, and calls Set.limitMemory after
// unlocking it.
func (t *topic) weigh() {
	if t.set.logsEvict() {
		return
	}
	if t.weight == nil {
		t.weight = &weight{queued: ringbuf.Candidate[*topic]{Owner: t}}
	}
	ring, w, bytes := t.events(), t.weight, 0
	if (t.complete.Load() || t.loading != nil) && !ring.IsEmpty() {
		bytes = ring.Footprint()
		if e, ok := ring.At(ring.Head()); ok {
			w.changed = time.Duration(e.Commit.UnixNano())
		}
	}
	m := &t.set.trimmer
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bytes, w.bytes = m.bytes+bytes-w.bytes, bytes
	m.queue.Update(&w.queued, ring, ringbuf.Demand{Watched: t.watched.Load(), Bytes: bytes, Changed: w.changed})
}

// limitMemory has events evicted until they fit Config.Memory. The caller must hold no lock.
func (s *Set) limitMemory() {
	for m := &s.trimmer; !s.logsEvict(); {
		m.mu.Lock()
		next := m.queue.Next(m.bytes, s.config.Memory)
		m.mu.Unlock()
		if next == nil {
			return
		}
		next.Owner.trimNext()
	}
}

// trimNext asks Config.Logs for the topic's next eviction. Until LogTrimmed, the topic is out of
// the queue, and counts with what it is expected to keep.
func (t *topic) trimNext() {
	t.mu.Lock()
	defer t.mu.Unlock()
	m, w, ring := &t.set.trimmer, t.weight, t.events()
	m.mu.Lock()
	upTo, keeps := w.queued.Eviction(ring).Events, 0
	if upTo == 0 {
		upTo = ringbuf.Everything // Logs.Trim has no smaller step for a state
	} else if upTo < ring.Head().Seq {
		keeps = w.bytes / 2
	}
	m.bytes, w.bytes = m.bytes+keeps-w.bytes, keeps
	m.queue.Remove(&w.queued)
	m.mu.Unlock()
	t.set.config.Logs.Trim(t.logName(), upTo)
	t.set.metrics.trims.Add(1)
}

// expire frees unused memory. Unless the Logs do that, it evicts events older than Config.Age.
func (s *Set) expire(now time.Time) {
	s.eachInSteps(func(t *topic) {
		if s.logsEvict() {
			t.ring().Tidy()
		} else {
			t.expire(now)
		}
	})
}

// A budget limits the bytes of something, over all subscribers.
type budget struct {
	most  int64 // static after construction
	taken atomic.Int64
}

// take takes n bytes, or returns false if there are not so many. The caller must give them back.
func (b *budget) take(n int) bool { return b.takeUpTo(n, b.most) }

// takeSpare is take for who can do without. It leaves half to the others.
func (b *budget) takeSpare(n int) bool { return b.takeUpTo(n, b.most/2) }

func (b *budget) takeUpTo(n int, most int64) bool {
	if b.taken.Add(int64(n)) > most {
		b.taken.Add(int64(-n))
		return false
	}
	return true
}

func (b *budget) give(n int) { b.taken.Add(int64(-n)) }

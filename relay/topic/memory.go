package topic

import (
	"sync/atomic"
	"time"
)

// The Set evicts only on behalf of Logs that cannot; see Set.Retain.
//
// When the events of all topics take more than Config.Memory, the least recently used topic loses the older half of its
// events, then half of the rest, and so on. Each shard lists its topics with events in the order of their use.

// appended moves a topic to the front of the list after an append. It does so once for all events that were committed in
// the same second, since that order is exact enough. When a relay reads its history, a second has events of many hours.
func (s *Set) appended(t *topic, commit time.Time) {
	if second := commit.Unix(); t.listed.Swap(second) == second {
		return
	}
	sh := s.shard(t.name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	sh.unlink(t)
	sh.link(t)
	t.touched = time.Now().UnixNano()
	if t.asker != nil && t.visible.Load() > 0 { // somebody has published
		s.asked.Give(t.asker)
		s.known.Add(1)
		t.asker = nil
	}
}

// limitMemory evicts events until they take no more than Config.Memory. The caller must hold no lock.
func (s *Set) limitMemory() {
	most := int64(s.config.Memory)
	if s.logsEvict() || s.memory.Load() <= most {
		return
	}
	s.freeing.Lock()
	defer s.freeing.Unlock()
	for s.memory.Load() > most {
		t := s.leastUsed()
		if t == nil {
			return
		}
		t.evictHalf()
		s.releaseTrimmed(t)
		s.metrics.trims.Add(1)
	}
}

// leastUsed returns the least recently used topic with events, or nil. The topic stays last in the list until it has no
// events. The caller must call releaseTrimmed.
func (s *Set) leastUsed() *topic {
	for {
		var victim *shard
		var touched int64
		for i := range s.shards {
			sh := &s.shards[i]
			sh.mu.Lock()
			if t := sh.oldest; t != nil && (victim == nil || t.touched < touched) {
				victim, touched = sh, t.touched
			}
			sh.mu.Unlock()
		}
		if victim == nil {
			return nil
		}
		victim.mu.Lock()
		t := victim.oldest
		if t != nil {
			t.users++
		}
		victim.mu.Unlock()
		if t != nil { // otherwise another goroutine has emptied the list meanwhile
			return t
		}
	}
}

// releaseTrimmed releases a topic whose events were evicted. If none are left, it removes the topic from the list.
func (s *Set) releaseTrimmed(t *topic) {
	if sh := s.shard(t.name); t.isEmpty() {
		sh.mu.Lock()
		t.listed.Store(0) // the next append links the topic again
		sh.unlink(t)
		sh.mu.Unlock()
		if !t.isEmpty() { // an event has come before the topic was unlinked
			s.appended(t, time.Now())
		}
	}
	s.release(t)
}

// expire evicts the events that are older than Config.Age.
func (s *Set) expire(now time.Time) {
	if s.logsEvict() {
		s.each(func(t *topic) { t.ring().Tidy() })
		return
	}
	var found []*topic
	for i := range s.shards {
		sh := &s.shards[i]
		sh.mu.Lock()
		found = found[:0]
		for _, t := range sh.byName {
			if t.linked {
				t.users++
				found = append(found, t)
			}
		}
		sh.mu.Unlock()
		for _, t := range found {
			t.expire(now)
			s.releaseTrimmed(t)
		}
	}
}

// touch moves a topic to the front of the list if it is on the list. Callers of touch, link and unlink hold sh.mu.
func (sh *shard) touch(t *topic, now time.Time) {
	if t.linked {
		sh.unlink(t)
		sh.link(t)
		t.touched = now.UnixNano()
	}
}

func (sh *shard) link(t *topic) {
	t.linked, t.older, t.newer = true, sh.newest, nil
	if sh.newest != nil {
		sh.newest.newer = t
	} else {
		sh.oldest = t
	}
	sh.newest = t
}

func (sh *shard) unlink(t *topic) {
	if !t.linked {
		return
	}
	if t.newer != nil {
		t.newer.older = t.older
	} else {
		sh.newest = t.older
	}
	if t.older != nil {
		t.older.newer = t.newer
	} else {
		sh.oldest = t.newer
	}
	t.linked, t.newer, t.older = false, nil, nil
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

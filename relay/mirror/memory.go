package mirror

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"freshet/ringbuf"
)

// memory accounts for the replicas' rings, in bytes.
type memory struct {
	rules    atomic.Pointer[ringbuf.Rules]
	limit    atomic.Int64
	used     atomic.Int64
	loading  atomic.Int64  // by unfinished copies, which may take as much as limit again
	pressure chan struct{} // says that used exceeds limit

	partial                atomic.Int64
	evictions, stateLosses atomic.Uint64
}

// weight is a replica's part of memory.
type weight struct {
	bytes        int64
	stateDropped bool // keys were lost that the upstream has
}

// Retain implements topic.Retainer. Of the rules, a mirror uses Priority and Window.
func (m *Mirror) Retain(rules *ringbuf.Rules, memory int) {
	m.rules.Store(rules)
	m.limit.Store(int64(memory))
}

// Usage implements topic.Retainer.
func (m *Mirror) Usage() ringbuf.Usage {
	u := ringbuf.Usage{Bytes: int(m.used.Load()), Partial: int(m.partial.Load()), Evictions: m.evictions.Load()}
	u.Losses[ringbuf.LostToMemory] = m.stateLosses.Load()
	return u
}

// weigh counts the ring after a change. The replica is locked.
func (r *replica) weigh() {
	var size int64
	if r.ring != nil && !r.ring.IsEmpty() { // Config.MaxPulls bounds what cannot be freed
		size = int64(r.ring.Footprint())
	}
	r.mirror.used.Add(size - r.bytes)
	r.bytes = size
}

// awaitMemory holds back a pull while eviction is behind.
func (m *Mirror) awaitMemory(ctx context.Context) {
	if m.used.Load() > m.limit.Load() {
		select {
		case m.pressure <- struct{}{}:
		case <-ctx.Done():
		}
	}
}

// byLastUse returns all replicas, the least recently used first.
func (m *Mirror) byLastUse() []*replica {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.SortedFunc(maps.Values(m.replicas), func(a, b *replica) int { return a.lastUsed.Compare(b.lastUsed) })
}

// sweep evicts old events, reports outages, and drops the replicas that nobody needs.
func (m *Mirror) sweep(now time.Time) {
	var partial, disconnected int64
	for _, r := range m.byLastUse() {
		keep := time.Second // a refusal
		r.update(func() {
			if r.ring == nil {
				return
			}
			if r.ring.Expire(now); r.ring.Partial() {
				partial++
			}
			if r.checkConnection(now) {
				disconnected++
			}
			switch {
			case r.refusal != nil:
			case (r.upstream == nil || r.downSince != 0) && r.ring.Head().Seq > 0:
				keep = m.config.Forget
			default:
				keep = m.config.Linger
			}
		})
		m.dropIfIdle(r, keep)
	}
	m.partial.Store(partial)
	m.metrics.disconnected.Set(float64(disconnected))
	m.freeMemory()
}

// dropIfIdle drops a replica that has had no subscriber for so long.
func (m *Mirror) dropIfIdle(r *replica, idle time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	// After a refusal, subscribers remain without a call of Follow.
	if r.users > 0 || time.Since(r.lastUsed) < idle || m.topics.Subscribers(r.name) > 0 {
		return
	}
	r.update(func() {
		r.cancel()
		r.ring = nil
		m.topics.LogForgotten(r.log)
		m.topics.SourceUp(reportedHere, r.name)
		m.topics.SourceUp(reportedUpstream, r.name)
		m.pulls.Give(r.holder)
		delete(m.replicas, r.name)
	})
}

// freeMemory gets below the limit. It gives up topics without subscribers, then old events, and
// states last. Among topics the lowest priority goes first, and then the largest.
func (m *Mirror) freeMemory() {
	limit := m.limit.Load()
	if m.used.Load() <= limit {
		return
	}
	enough := func() bool { return m.used.Load() <= limit-limit/8 }
	type candidate struct {
		replica  *replica
		priority ringbuf.Priority
		bytes    int64
	}
	var watched []candidate
	for _, r := range m.byLastUse() {
		if m.dropIfIdle(r, 0); enough() {
			return
		}
		r.update(func() {
			if r.bytes > 0 {
				watched = append(watched, candidate{r, m.rules.Load().For(r.name).Priority, r.bytes})
			}
		})
	}
	slices.SortFunc(watched, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.priority, b.priority), cmp.Compare(b.bytes, a.bytes))
	})
	for _, keep := range []float64{1. / 2, 1. / 2, 1. / 4, 1. / 16, 0} {
		for _, c := range watched {
			c.replica.update(func() { c.replica.shrinkLog(keep) })
			if m.evictions.Add(1); enough() {
				return
			}
		}
	}
	for _, c := range watched {
		if m.used.Load() > limit {
			c.replica.update(c.replica.dropState)
		}
	}
}

// shrinkLog keeps a share of the events, and the newest, which subscribers may not have yet.
func (r *replica) shrinkLog(keep float64) {
	r.ring.EvictTo(r.ring.Last(max(1, int(keep*float64(r.ring.Len())))).Seq())
	r.ring.Compact()
}

func (r *replica) dropState() {
	if r.ring.Keys() > 0 {
		r.stateDropped = true
		r.mirror.stateLosses.Add(1)
	}
	r.ring.Forget()
}

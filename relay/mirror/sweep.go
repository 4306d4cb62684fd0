package mirror

import (
	"maps"
	"slices"
	"time"

	"freshet/relay/internal/spread"
)

// all returns the replicas, in no order.
func (m *Mirror) all() []*replica {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.replicas))
}

// sweep evicts old events, reports outages, and drops the replicas that nobody needs.
func (m *Mirror) sweep(now time.Time) {
	var partial, disconnected int64
	var behind behindTopics
	replicas := m.all()
	for r := range spread.Values(replicas) {
		keep := time.Second // a refusal
		r.update(func() {
			if r.ring == nil {
				if r.overflows > 0 { // or each request would begin another copy
					keep = m.config.Linger
				}
				return
			}
			r.demand.Priority = m.rules.Load().For(r.name).Priority
			if r.ring.Expire(now); r.ring.Partial() {
				partial++
			}
			behind.add(r.name, r.lag(now))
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
		m.mu.Lock()
		if now.Sub(r.lastUsed) >= keep && r.isIdle() {
			m.drop(r)
		}
		m.mu.Unlock()
	}
	m.partial.Store(partial)
	m.metrics.disconnected.Set(float64(disconnected))
	m.reportBehind(now, behind)
	m.endShortages(now)
	m.freeMemory()
	m.restoreStates(replicas, now)
}

// isIdle reports whether the replica has no subscriber. The caller holds Mirror.mu.
func (r *replica) isIdle() bool {
	// After a refusal, subscribers remain without a call of Follow.
	return r.users == 0 && r.mirror.topics.Subscribers(r.name) == 0
}

// drop ends a replica, unless it has ended. The caller holds m.mu.
func (m *Mirror) drop(r *replica) {
	r.update(func() {
		r.cancel()
		m.releaseShares(r)
		r.ring = nil
		m.topics.LogForgotten(r.log)
		m.topics.SourceUp(reportedHere, r.name)
		m.topics.SourceUp(reportedUpstream, r.name)
		delete(m.replicas, r.name)
	})
}

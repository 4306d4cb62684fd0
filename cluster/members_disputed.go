package cluster

import (
	"maps"
	"time"
)

// If relay A takes C for dead, only C can refute that. Without a link between them, the rumour must reach C
// through B. But memberlist drops a rumour about an unknown relay, and B knows none when it starts. So B
// exchanges lists again when C comes into view. Otherwise A and C would make no detour until the next
// periodic exchange.

const rememberRumour = time.Minute // by then gossip has forgotten a dead relay

// noteRumour records that somebody's list has a relay as dead. The caller holds mu.
func (m *Members) noteRumour(name string) {
	if _, inView := m.alive[name]; inView || name == m.Name {
		return // memberlist passes it on
	}
	if len(m.rumouredDead) < maxAddresses {
		m.rumouredDead[name] = time.Now()
	}
}

// disputeRumour follows the news that a relay is alive. The caller holds mu.
func (m *Members) disputeRumour(name string) {
	maps.DeleteFunc(m.rumouredDead, func(_ string, heard time.Time) bool { return time.Since(heard) > rememberRumour })
	if _, isRumoured := m.rumouredDead[name]; isRumoured {
		delete(m.rumouredDead, name)
		m.staleList = true
	}
}

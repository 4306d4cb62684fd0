package cluster

import (
	"maps"
	"time"
)

// A relay that takes another for dead believes only that one's own denial. If the two have no link, the
// rumour must reach it through a third relay. But memberlist drops a rumour about a relay that it does
// not know, as after a start. So when a relay comes into view that somebody's list had as dead, lists are
// exchanged again. Otherwise the two would make no detour until the next periodic exchange.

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

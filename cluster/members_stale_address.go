package cluster

import (
	"math/rand/v2"

	"github.com/hashicorp/memberlist"
)

// A relay that was killed may come back at another address. Relays that still take the old process for alive, or only suspect it, refuse
// the new address: memberlist counts it as a conflict, and forgets it. They hear of it again only when they happen to exchange lists with
// somebody who knows it. So a relay that sees its old address in somebody's list exchanges lists with the others, once a second, until
// it sees it no more.

// membersMerge sees the lists that relays exchange when one joins, on both sides.
type membersMerge struct{ m *Members }

func (x *membersMerge) NotifyMerge(list []*memberlist.Node) error {
	m := x.m
	m.mu.Lock()
	defer m.mu.Unlock()
	self, started := m.alive[m.Name]
	for _, n := range list {
		if started && n.Name == m.Name && n.Address() != self.Gossip {
			m.staleList = true
		}
		if n.State == memberlist.StateDead {
			m.noteRumour(n.Name)
		}
		if n.Name != m.Name && n.Address() == m.examinedAddress {
			m.addressShared = true
		}
	}
	return nil
}

func (m *Members) hasSeenStaleList() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.staleList
}

// peersToCorrect returns the relays to exchange lists with after a stale list was seen: all others, or maxConcurrentJoins
// of them, who tell the rest.
func (m *Members) peersToCorrect() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.staleList {
		return nil
	}
	m.staleList = false
	var list []string
	for _, x := range m.alive {
		if x.Name != m.Name {
			list = append(list, x.Gossip)
		}
	}
	rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list[:min(len(list), maxConcurrentJoins)]
}

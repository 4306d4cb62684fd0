package cluster

import (
	"net"
	"net/netip"

	"github.com/hashicorp/memberlist"
)

// membersConflict is called when another relay has this one's name. That is either a mistake of the operator, or this relay's process
// from before a restart, which the others still take for alive. memberlist calls it with its locks held, so it must not block.
type membersConflict struct{ m *Members }

func (c *membersConflict) NotifyConflict(existing, other *memberlist.Node) {
	if existing.Name != c.m.Name {
		return // two other relays
	}
	c.m.mu.Lock()
	c.m.conflictAddress = other.Address()
	c.m.staleList = true
	c.m.mu.Unlock()
}

// hasNameConflict reports whether a conflict was seen that confirmNameConflict has not examined.
func (m *Members) hasNameConflict() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.conflictAddress != ""
}

// confirmNameConflict contacts the other relay with this name. If it lives, memberlist reports the conflict again. If it was this relay's
// process from before a restart, nobody answers, or a relay of another name that has the address now.
func (m *Members) confirmNameConflict() (address string, found bool) {
	m.mu.Lock()
	address, m.conflictAddress = m.conflictAddress, ""
	m.examinedAddress, m.addressShared = address, false
	m.mu.Unlock()
	if address == "" {
		return "", false
	}
	_, err := m.list.Join([]string{address})
	if err == nil && m.hasNameConflict() && m.namesakeListensAt(address) {
		return address, true
	}
	m.notify() // watchMembers waits for this
	return "", false
}

// namesakeListensAt reports whether the relay that has just sent its list from address has this relay's
// name. A list includes its sender, so that is in doubt only if it has another name at the address. Then
// a ping decides: a relay ignores pings for another name. That the conflict was reported again proves
// nothing, since a third relay may have repeated the old address meanwhile.
func (m *Members) namesakeListensAt(address string) bool {
	m.mu.Lock()
	shared := m.addressShared
	m.mu.Unlock()
	at, err := netip.ParseAddrPort(address)
	if !shared || err != nil {
		return true
	}
	for range 3 { // datagrams get lost
		if _, err := m.list.Ping(m.Name, net.UDPAddrFromAddrPort(at)); err == nil {
			return true
		}
	}
	return false
}

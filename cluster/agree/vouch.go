package agree

import "time"

// This file only observes: nothing in it changes a message or a decision.

// Vouches reports whether a topic's log has, as far as the protocol can tell, all that the topic's
// publishers were told is committed. That holds only while the link to witness works, which the
// caller must check. Without a witness, any link will do.
func (r *Relay) Vouches(name string) (witness string, ok bool) {
	t := r.topics[name]
	if t == nil || !r.complete(t) || t.staged != nil {
		return "", false
	}
	if r.majority.isLost() && !t.log.hasEventAfter(r.majority.shrunkAt) {
		return "", false
	}
	switch t.role {
	case follower:
		witness, ok = r.firstHop(t.up.parent)
		return witness, ok && t.fed() && r.lagOf(t) <= maxLag
	case standby:
		witness, ok = r.firstHop(t.standby.owner)
		return witness, ok && r.lagOf(t) <= maxLag
	}
	if t.own.alone || t.empty() {
		return "", true
	}
	// Until a standby answers, an owner that was paused does not know whether it was replaced.
	return "", t.own.backed
}

func (l *Log) hasEventAfter(at time.Time) bool { return l.ring != nil && l.ring.LastEvent().After(at) }

// firstHop returns the relay on whose link the messages of another arrive.
func (r *Relay) firstHop(name string) (hop string, ok bool) {
	p := r.peers[name]
	switch {
	case p == nil || !p.connected():
		return "", false
	case p.link == linkUp:
		return name, true
	}
	return p.via, true
}

// majority counts the relays that may own topics. A relay that has lost more than half of them cannot
// tell whether they are dead, or go on without it. It takes their topics over all the same, but only an
// event that is committed on its side shows that a topic's publisher is there.
type majority struct {
	known    int       // the most that were reached at once, less those that have said that they leave
	reached  int       // this relay included
	shrunkAt time.Time // when reached last fell
}

func (m *majority) isLost() bool { return 2*m.reached < m.known }

// HasLostMajority reports whether this relay has lost more than half of the relays that may own topics.
func (r *Relay) HasLostMajority() bool { return r.majority.isLost() }

func countsForMajority(m Member) bool { return m.State.Active() && m.Role != Edge }

// noteLeaving follows a change of what gossip says about a relay.
func (m *majority) noteLeaving(before, after Member) {
	if countsForMajority(before) && after.State == Draining {
		m.known--
	}
}

// countMajority follows a change of the view or of a connection.
func (r *Relay) countMajority() {
	reached := 0
	for _, p := range r.peers {
		if p.connected() && countsForMajority(p.Member) {
			reached++
		}
	}
	m := &r.majority
	if reached < m.reached {
		m.shrunkAt = r.clock
	}
	m.reached = reached
	m.known = max(m.known, reached)
}

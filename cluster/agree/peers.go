package agree

import (
	"maps"
	"slices"
	"time"
)

// This file alone decides which relays are here, and which can be reached.
//
//	gossip  r1 r2 r3 r4      who belongs to the cluster; it notices a death after seconds
//	links   r1 r2 .. r4      who can be reached; a second of silence ends a link
//	detours       r3 by r1   a relay without a link is reached through one that has a link to it (detour.go)
//
// A relay is here if gossip has it in view or if it can be reached. Gossip alone is not enough: after a pause it takes relays for dead
// that have just sent something.

// peer is what this relay knows of another, or of itself.
type peer struct {
	Member
	inGossip bool    // gossip has it in view
	since    instant // when it became active, or this connection began
	link     linkState
	lag      peerLag
	detour

	negotiated uint8    // protocol version of the link or detour; 0: unknown
	declared   Features // on the link
}

type linkState uint8

const (
	linkUntried linkState = iota // the first connection is being made
	linkUp
	linkDown
)

// connected says that messages arrive.
func (p *peer) connected() bool { return p.link == linkUp || p.via != "" }

// reached says that messages arrive now, or will when the first connection stands.
func (p *peer) reached() bool { return p.connected() || p.inGossip && p.link == linkUntried }

// View tells which relays gossip has in view, this one included.
func (r *Relay) View(now time.Time, members []Member) {
	r.set(now)
	told := make(map[string]bool, len(members))
	for _, m := range members {
		told[m.Name] = true
		p := r.peers[m.Name]
		if p == nil {
			p = r.addPeer(Member{Name: m.Name})
		}
		if m.State.Active() && !p.State.Active() {
			p.since = r.now
		}
		r.majority.noteLeaving(p.Member, m)
		features := p.features()
		p.Member, p.inGossip = m, true
		if p.features() != features { // a detour has opened before gossip described the peer's new process
			r.askWhatIsForgotten(m.Name)
		}
	}
	r.peers[r.cfg.Name].link = linkUp
	for name, p := range r.peers {
		if told[name] {
			continue
		}
		p.inGossip = false
		if p.State == Draining || !p.reached() { // it has said that it leaves, or cannot be reached either
			r.forgetPeer(p)
		}
	}
	r.views++
	r.countMajority()
	r.reconcileAll()
}

// LinkUp says that a new connection to a relay stands. Messages that were sent on the old one may be lost.
func (r *Relay) LinkUp(now time.Time, name string) {
	r.set(now)
	p := r.peers[name]
	if p == nil { // gossip has not reported it yet
		p = r.addPeer(Member{Name: name, State: Starting})
	}
	if p.via != "" {
		p.replaced = p.via
	}
	p.link, p.via, p.asking, p.since = linkUp, "", 0, r.now
	r.endDetours(name)
	r.resetLink(name)
}

// LinkDown says that a relay does not answer on its link. A detour to it goes on: to begin again at this
// end alone would drop followers that do not know it.
func (r *Relay) LinkDown(now time.Time, name string) {
	r.set(now)
	r.expectPartition()
	if p := r.peers[name]; p != nil {
		if p.link = linkDown; p.via != "" {
			return
		}
		r.cancelReplacedDetour(p)
		if !p.inGossip {
			r.forgetPeer(p)
		}
	}
	r.endDetours(name)
	r.resetLink(name)
}

// forgetPeer drops a relay that is no longer here.
func (r *Relay) forgetPeer(p *peer) {
	if delete(r.peers, p.Name); p.State != Draining {
		r.lastLost, r.vacancies = r.now, append(r.vacancies, r.now)
	}
}

// addPeer adds a relay that is new here. It fills a vacancy under any name, since a relay's
// replacement need not have its name.
func (r *Relay) addPeer(m Member) *peer {
	r.peers[m.Name], r.vacancies = &peer{Member: m}, r.vacancies[:max(0, len(r.vacancies)-1)]
	return r.peers[m.Name]
}

// resetLink follows a change of the connection to a relay: what was under way with it begins again.
func (r *Relay) resetLink(name string) {
	if p := r.peers[name]; p != nil {
		p.lag = peerLag{}
	}
	r.views++
	r.mostReached = max(r.mostReached, r.Reached())
	r.countMajority()
	r.askWhatIsForgotten(name)
	for _, t := range r.list.all {
		r.resetPeer(t, name)
	}
	r.reconcileAll()
}

// reachable says that a relay can be reached.
func (r *Relay) reachable(name string) bool {
	p := r.peers[name]
	return p != nil && p.reached()
}

// Reached returns how many relays messages arrive at, this one included.
func (r *Relay) Reached() int {
	n := 0
	for _, p := range r.peers {
		if p.connected() {
			n++
		}
	}
	return n
}

func (r *Relay) self() *peer { return r.peers[r.cfg.Name] }

// region returns the region of a relay; empty: it has none, or is not known.
func (r *Relay) region(name string) string {
	if p := r.peers[name]; p != nil {
		return p.Region
	}
	return ""
}

// members lists, by name, the relays that can be reached, or all that are here. Callers share the list.
func (r *Relay) members(all bool) []Member {
	seen := &r.memberLists[0]
	if all {
		seen = &r.memberLists[1]
	}
	if seen.list == nil || seen.at != r.views {
		list := make([]Member, 0, len(r.peers))
		for _, n := range slices.Sorted(maps.Keys(r.peers)) {
			if p := r.peers[n]; all || p.reached() {
				list = append(list, p.Member)
			}
		}
		*seen = memberList{r.views, list}
	}
	return seen.list
}

// memberList is a list of members, kept until the view changes.
type memberList struct {
	at   uint64 // r.views when it was made
	list []Member
}

// ranking is what the order of relays says about one topic, kept until the view changes.
type ranking struct {
	at       uint32 // r.views when it was made
	regional int32  // 1 + the index of the region's parent in members(false); 0: not computed yet
	first    string // should own the topic, of those that can be reached; empty: none may
	*heirs          // nil: not computed yet
}

// heirs are the relays that may take a topic over.
type heirs struct {
	owners   []string // also those that cannot be reached
	standbys []string // may stand by for this relay, the best first; nil: not computed yet
}

func (r *Relay) rank(t *topic) *ranking {
	k := &t.ranking
	if views := uint32(r.views); k.at != views || views == 0 {
		*k = ranking{at: views, first: First(t.name, r.members(false))}
	}
	return k
}

// first returns the relay that should own a topic, of those that can be reached; empty: none may.
func (r *Relay) first(t *topic) string { return r.rank(t).first }

// possibleOwners lists who may own a topic, in order, also those that cannot be reached. With many relays the list takes memory: a relay
// that only follows the topic does not make it.
func (r *Relay) possibleOwners(t *topic) []string {
	k := r.rank(t)
	if k.heirs == nil {
		members := Order(t.name, r.members(true))
		k.heirs = &heirs{owners: make([]string, len(members))}
		for i, m := range members {
			k.owners[i] = m.Name
		}
	}
	return k.owners
}

// standbys lists who may stand by for a topic that this relay owns, the best first. Relays of other regions come first, because a region
// can fail as a whole. The first of a region is usually also its parent for the topic, so events cross into that region once.
func (r *Relay) standbys(t *topic) []string {
	if len(r.peers) == 1 { // a relay alone spends no memory on the lists
		return nil
	}
	owners := r.possibleOwners(t)
	k := r.rank(t)
	if k.standbys == nil {
		k.standbys = make([]string, 0, len(owners))
		for _, near := range [...]bool{false, true} {
			for _, name := range owners {
				if name != r.cfg.Name && near == (r.region(name) == r.region(r.cfg.Name)) {
					k.standbys = append(k.standbys, name)
				}
			}
		}
	}
	return k.standbys
}

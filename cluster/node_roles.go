package cluster

import (
	"cmp"
	"log/slog"
	"time"

	"freshet/cluster/agree"
	"freshet/cluster/internal/link"
)

// nearOwners is the round trip up to which it hardly matters which relay owns a topic.
const nearOwners = 20 * time.Millisecond

// warnOfMissingRoles logs if topics may get their owners and standbys far apart, because nobody has
// chosen. It reports whether it did. A link's shortest round trip counts, once it has had several.
func (n *Node) warnOfMissingRoles() bool {
	members := n.members.Alive()
	for _, m := range members {
		if m.Role == agree.Hub {
			return false
		}
	}
	if n.Role != agree.Any {
		return false
	}
	for _, l := range n.links.current() {
		s := l.Status()
		hasSettled := time.Since(s.Began) >= 3*link.EchoEvery*link.PingEvery
		if hasSettled && s.Shortest > nearOwners && !s.HasEdge {
			n.Log.Warn("relays that may own topics are far apart, so publishes wait for that distance; "+
				"set cluster.role, see docs/operations/regions.md", "name", s.Peer, "round_trip", s.Shortest.Round(time.Millisecond))
			return true
		}
	}
	return false
}

// enoughHubs is the number with which a topic's owner and standby stay hubs while one hub is away.
const enoughHubs = 3

// countHubs returns how many relays may own topics once they are ready, and how many edges there are.
func countHubs(members []Member) (hubs, edges int) {
	byRole := map[agree.Role]int{}
	for _, m := range members {
		byRole[m.Role]++
	}
	hubs = cmp.Or(byRole[agree.Hub], byRole[agree.Any])
	return hubs, byRole[agree.Edge]
}

// costOfFewHubs says what a hub's absence will cost, if that involves an edge; else it is empty.
func costOfFewHubs(members []Member) string {
	const advice = "; keep three hubs running, see docs/operations/regions.md"
	switch hubs, edges := countHubs(members); {
	case edges == 0:
		return ""
	case hubs == 1:
		return "with one hub in view, edges are the standbys: each publish waits for an edge, " +
			"and no edge can take over while the hub is away" + advice
	case hubs == 2:
		return "with two hubs in view, edges become the standbys while one of those is away, also for a restart: " +
			"all topics are copied to them, and each publish waits for an edge" + advice
	}
	return ""
}

// roleWarnings logs what is wrong with the relays' roles, each fault once.
type roleWarnings struct {
	isDistanceLogged bool
	areHubsSettled   bool // there have been enough, or it is logged that there are not
}

func (w *roleWarnings) check(n *Node) {
	if !w.isDistanceLogged {
		w.isDistanceLogged = n.warnOfMissingRoles()
	}
	w.checkHubs(n.Log, n.members.Alive())
}

func (w *roleWarnings) checkHubs(log *slog.Logger, members []Member) {
	if w.areHubsSettled {
		return
	}
	hubs, _ := countHubs(members)
	cost := costOfFewHubs(members)
	if cost != "" {
		log.Warn(cost)
	}
	w.areHubsSettled = cost != "" || hubs >= enoughHubs
}

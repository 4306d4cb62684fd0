package cluster

import (
	"time"

	"freshet/cluster/agree"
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
		roundTrip := time.Duration(l.shortest.Load())
		hasSettled := time.Since(l.began) >= 3*echoEvery*pingEvery
		if hasSettled && roundTrip > nearOwners && !l.wire.route.hasEdge() {
			n.Log.Warn("relays that may own topics are far apart, so publishes wait for that distance; "+
				"set cluster.role, see docs/operations/regions.md", "name", l.peer, "round_trip", roundTrip.Round(time.Millisecond))
			return true
		}
	}
	return false
}

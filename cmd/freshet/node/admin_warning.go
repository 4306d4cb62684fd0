package node

import "fmt"

// clusterWarning says why this relay cannot speak for its cluster, or is empty. Relays that it has lost
// or not yet found are not asked, so a response does not name them as missing.
//
// It waits for the protocol's current step, so call it only after the member has responded.
func (n *Node) clusterWarning() string {
	if n.member.Alone {
		return ""
	}
	if err := n.member.ready(); err != nil {
		return fmt.Sprintf("%s is not ready (%v), so it may lack topics and events", n.member.Name, err)
	}
	if n.member.HasLostMajority() {
		return n.member.Name + " has lost most of the relays that may own topics, " +
			"so it marks each topic stale until that topic gets an event on its side"
	}
	return ""
}

package cluster

import "slices"

// Vouches reports whether this relay has all events of a log, except those that are on their way. It
// sends no message: the links' pings and the parent's reports of its lag are the proof. It is false for a
// log that is not open here or comes over three seconds late, during a failover or a merge, and at a relay that has lost more than half of
// the relays that may own topics, until the log has a new event.
//
// It waits for the protocol's current step, so Rings must not call it.
func (n *Node) Vouches(log string) bool { return n.Alone || n.VouchesEach([]string{log})[0] }

// VouchesEach is Vouches for each log. It waits for the protocol only once.
func (n *Node) VouchesEach(logs []string) []bool {
	if n.Alone {
		return slices.Repeat([]bool{true}, len(logs))
	}
	verdicts, witnesses := make([]bool, len(logs)), make([]string, len(logs))
	n.relayMu.Lock()
	if !n.running {
		n.relayMu.Unlock()
		return verdicts
	}
	for i, log := range logs {
		witnesses[i], verdicts[i] = n.relay.Vouches(log)
		verdicts[i] = verdicts[i] && !n.derivesFromStale(log)
	}
	hasPeers := n.relay.Reached() > 1
	n.relayMu.Unlock()

	prompt := map[string]bool{}
	for i, witness := range witnesses {
		needsLink := verdicts[i] && (witness != "" || hasPeers)
		if !needsLink {
			continue
		}
		if _, isKnown := prompt[witness]; !isKnown {
			prompt[witness] = n.links.isPrompt(witness)
		}
		verdicts[i] = prompt[witness]
	}
	return verdicts
}

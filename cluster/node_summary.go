package cluster

import (
	"context"

	"freshet/cluster/agree"
)

// Summaries lists logs that this relay holds; see agree.Relay.Summaries.
func (n *Node) Summaries(ctx context.Context, prefix, after string, limit int) ([]agree.Summary, error) {
	return ask(ctx, n, func() []agree.Summary { return n.relay.Summaries(prefix, after, limit) })
}

// PeerNames lists the other relays in view.
func (n *Node) PeerNames() (names []string) {
	if n.Alone {
		return nil
	}
	for _, m := range n.others() {
		names = append(names, m.Name)
	}
	return names
}

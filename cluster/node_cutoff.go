package cluster

import "context"

// CutOff lists the logs that this relay holds or has subscribers for, and has no working path to the
// owner of. That is normal for a moment, while a log is opened or changes its owner.
func (n *Node) CutOff(ctx context.Context) ([]string, error) {
	if n.Alone {
		return nil, nil
	}
	return ask(ctx, n, func() []string { return n.relay.CutOff() })
}

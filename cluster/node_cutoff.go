package cluster

import (
	"context"
	"slices"
)

// CutOff lists the logs that this relay holds or has subscribers for, and has no working path to the
// owner of. That is normal for a moment, while a log is opened or changes its owner.
func (n *Node) CutOff(ctx context.Context) ([]string, error) {
	if n.Alone {
		return nil, nil
	}
	var logs []string
	if err := n.scan(ctx, func(left, most int) int { return n.relay.CutOffSome(&logs, left, most) }); err != nil {
		return nil, err
	}
	slices.Sort(logs)
	return slices.Compact(logs), nil
}

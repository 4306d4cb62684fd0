package cluster

import (
	"context"
	"math"
	"time"

	"freshet/cluster/agree"
)

const (
	// scanStep is how many topics a periodic question visits in one step of the protocol, for which commits wait.
	scanStep = 512
	// After scanPatience, one step visits all the rest. On a busy relay, each step has to queue behind commits.
	scanPatience = 100 * time.Millisecond
)

// scan has the loop call visit until no topic is left; see agree.Relay.CountSome. After an error, the loop
// may still call visit once, so the caller must not read what that writes.
func (n *Node) scan(ctx context.Context, visit func(left, most int) int) (err error) {
	began := time.Now()
	for left := math.MaxInt; left > 0 && err == nil; {
		before, most := left, scanStep
		if time.Since(began) > scanPatience {
			most = left
		}
		left, err = ask(ctx, n, func() int { return visit(before, most) })
	}
	return err
}

// countTopics is agree.Relay.Count in steps.
func (n *Node) countTopics(ctx context.Context) (agree.Counts, error) {
	var counts agree.Counts
	if err := n.scan(ctx, func(left, most int) int { return n.relay.CountSome(&counts, left, most) }); err != nil {
		return agree.Counts{}, err
	}
	return counts, nil
}

package node

import (
	"context"
	"fmt"
	"sync/atomic"

	"freshet/cluster/history"
	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/upgrade"
)

// With a succession, a relay alone takes over from an old process, and hands over to a new one. The two processes find
// each other in history.dir. There the new one also reads the events and keys of the old one.
type succession struct {
	// Static after construction.
	old     *upgrade.Predecessor // nil = there is none
	folder  string               // "" = no process can take over
	listen  config.Listen
	replace func(pid int) // is called when a new process serves; can be nil

	next atomic.Pointer[upgrade.Successor]
}

// findOld finds the old process that a relay with this configuration replaces.
func findOld(c *config.Config) (*upgrade.Predecessor, error) {
	if c.History.Dir == "" || c.Cluster.On() { // in a cluster, other relays serve meanwhile
		return nil, nil
	}
	if err := history.CheckFormat(c.History.Dir); err != nil { // while the old process can still go on
		return nil, fmt.Errorf("history.dir %s: %w", c.History.Dir, err)
	}
	return upgrade.Find(c.History.Dir)
}

// runMember runs the membership after the old process has stopped its own. If a new process takes over, runMember
// returns when that one serves.
func (n *Node) runMember(ctx context.Context) error {
	if err := n.old.TakeOver(); err != nil {
		return fmt.Errorf("take over from the process that runs: %w", err)
	}
	err := n.member.Run(ctx)
	next := n.next.Load()
	if next == nil || err != nil {
		return err
	}
	if err := next.Yield(); err != nil { // no process serves now, so the service manager must start the relay again
		return fmt.Errorf("the new process took over, and ended before it served: %w", err)
	}
	if n.replace != nil {
		n.replace(next.PID)
	}
	return nil
}

// awaitSuccessor waits for a new process until ctx ends. When that has come, this process accepts and commits nothing
// any more. Its streams stay until the new process serves.
func (n *Node) awaitSuccessor(ctx context.Context, stopRest func()) {
	if n.folder == "" {
		return
	}
	select {
	case <-n.member.Joined():
	case <-ctx.Done():
		return
	}
	var next *upgrade.Successor
	for next == nil {
		var err error
		if next, err = upgrade.Await(ctx, n.folder, n.listeners.sockets(n.listen)); err != nil {
			n.log.Warn("no new process can take over without a pause", "error", err)
		}
		if next == nil {
			return
		}
		if _, failing := n.member.HistoryStatus(); failing > 0 { // the new process would lack events that this one has acknowledged
			n.log.Error("not upgraded, since the new process would lack events that are not on the disk", "dir", n.folder, "pid", next.PID)
			next.Refuse()
			next = nil
		}
	}
	n.log.Info("a new process takes over", "pid", next.PID)
	n.next.Store(next)
	n.relay.Yield()
	stopRest()
}

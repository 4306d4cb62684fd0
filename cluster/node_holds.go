package cluster

import (
	"context"
	"maps"
	"sync/atomic"
)

// A Hold makes this relay follow a log without subscribers, which keeps the log alive in the
// cluster: it has an owner, and is neither forgotten nor displaced. Holds are counted, so one
// holder cannot end another's.
type Hold struct {
	node     *Node
	log      string
	released atomic.Bool
}

// holds is guarded by Node.relayMu. The protocol knows only whether a log has a hold.
type holds struct {
	counts map[string]int  // by log; never 0
	pinned map[string]bool // the logs of which Pin has one of those holds
}

// Hold holds a log until Release. It takes effect before any later call of Inspect. It does not
// wait, so Rings may call it, and it may precede Run.
func (n *Node) Hold(log string) *Hold {
	n.enqueue(func() { n.addHold(log) })
	return &Hold{node: n, log: log}
}

// Release ends the hold, without waiting. After its last hold, a log is followed for another
// Node.Linger. Release does nothing if h is nil or already released.
func (h *Hold) Release() {
	if h == nil || h.released.Swap(true) {
		return
	}
	h.node.enqueue(func() { h.node.removeHold(h.log) })
}

// Holds returns the number of holds on each log that has any.
func (n *Node) Holds(ctx context.Context) (map[string]int, error) {
	return ask(ctx, n, func() map[string]int {
		n.runQueued()
		return maps.Clone(n.holds.counts)
	})
}

// Pin takes one hold on a log, which all callers share: the first Unpin ends it.
//
// Deprecated: Use Hold.
func (n *Node) Pin(topic string) {
	n.enqueue(func() {
		if n.holds.pinned[topic] {
			return
		}
		if n.holds.pinned == nil {
			n.holds.pinned = map[string]bool{}
		}
		n.holds.pinned[topic] = true
		n.addHold(topic)
	})
}

// Unpin ends Pin, and leaves the log's other holds.
//
// Deprecated: Use Hold.
func (n *Node) Unpin(topic string) {
	n.enqueue(func() {
		if n.holds.pinned[topic] {
			delete(n.holds.pinned, topic)
			n.removeHold(topic)
		}
	})
}

func (n *Node) addHold(log string) {
	if n.holds.counts == nil {
		n.holds.counts = map[string]int{}
	}
	n.holds.counts[log]++
	if n.holds.counts[log] == 1 {
		n.relay.Open(n.now, log, true)
	}
}

func (n *Node) removeHold(log string) {
	n.holds.counts[log]--
	if n.holds.counts[log] == 0 {
		delete(n.holds.counts, log)
		n.relay.Close(n.now, log, true)
	}
}

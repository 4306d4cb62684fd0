package cluster

import (
	"context"
	"time"

	"freshet/cluster/agree"
	"freshet/ringbuf"
)

// Open says that a topic has subscribers here. This relay follows it until Close; Rings.LogOpened tells when the log is complete. Like
// Close, Hold and Trim it does not wait, and Rings may call it.
func (n *Node) Open(topic string) { n.enqueue(func() { n.relay.Open(n.now, topic, false) }) }

// Close ends Open. The topic is followed for another Node.Linger.
func (n *Node) Close(topic string) { n.enqueue(func() { n.relay.Close(n.now, topic, false) }) }

// Inspect describes a log that this relay owns or holds.
func (n *Node) Inspect(ctx context.Context, log string) (agree.Inspection, error) {
	in, err := ask(ctx, n, func() agree.Inspection {
		n.runQueued() // the caller's hold may have come during this step
		return n.relay.Inspect(log)
	})
	if err != nil || in.Ring != nil {
		return in, err
	}
	// A log that the hold has created opens when that step ends.
	n.relayMu.Lock()
	defer n.relayMu.Unlock()
	return n.relay.Inspect(log), nil
}

// RepeatOwnership calls OwnershipChanged again for everything that this relay owns.
func (n *Node) RepeatOwnership() { n.enqueue(func() { n.relay.RepeatOwnership(n.now) }) }

// Trim says that this process has evicted a topic's events up to a sequence number, to free memory.
func (n *Node) Trim(topic string, upTo uint64) {
	n.enqueue(func() { n.relay.Trim(n.now, topic, upTo) })
}

// Resume finds where a subscriber that comes with an id goes on. The topic must be open. It calls use between two calls of Rings, so that
// the answer is about the visible log. Unknown means a gap. use is not called if the Node ends before.
func (n *Node) Resume(topic, id string, use func(ringbuf.Route)) {
	n.runOrPost(func() {
		n.ticket++
		n.routes[n.ticket] = use
		n.relay.Resume(n.now, topic, id, n.ticket)
	})
}

// Drain announces that this relay leaves, and returns when its topics have moved to others or ctx ends.
func (n *Node) Drain(ctx context.Context) error {
	select {
	case <-n.started:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	waitsForExpect := n.notReady.Load() != nil // then it must not join while it drains
	if n.members.starting() && !waitsForExpect {
		return nil // it has no topics, and another relay may have its name
	}
	n.announce(agree.Draining)
	t := time.NewTicker(50 * time.Millisecond)
	defer t.Stop()
	for {
		busy, err := ask(ctx, n, func() bool { return n.relay.Busy() > 0 && !n.isLastOwner() })
		if err != nil || !busy {
			return err
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// isLastOwner reports whether no other relay can take a topic.
func (n *Node) isLastOwner() bool {
	for _, m := range n.members.Alive() {
		if m.Name != n.Name && canOwn(m.Member) {
			return false
		}
	}
	return true
}

// ask runs question in the loop, and returns its answer.
func ask[T any](ctx context.Context, n *Node, question func() T) (T, error) {
	answer := make(chan T, 1)
	var none T
	if !n.post(func() { answer <- question() }) {
		return none, ErrClosed
	}
	select {
	case a := <-answer:
		return a, nil
	case <-ctx.Done():
		return none, context.Cause(ctx)
	case <-n.ended:
		return none, ErrClosed
	}
}

package cluster

import (
	"context"
	"slices"
	"time"

	"freshet/cluster/agree"
)

// maxDirectWrites is to how many links the caller of a step writes itself. Other links wake their
// writers, which spreads a wide fan-out over the cores.
const maxDirectWrites = 4

// timerSlack is how late a timer may fire that is not urgent. Each commit sets timeouts that almost
// never matter; without slack, each would wake the loop once more.
const timerSlack = 20 * time.Millisecond

// post has the loop call do. It may block. It returns false if the loop has ended.
func (n *Node) post(do func()) bool {
	n.posted.Add(1)
	select {
	case n.inputs <- do:
		return true
	case <-n.ended:
		return false
	}
}

// enqueue has the loop call do, and never blocks: the loop itself may call it.
func (n *Node) enqueue(do func()) {
	n.mu.Lock()
	n.queued = append(n.queued, do)
	n.mu.Unlock()
	n.wake()
}

// wake makes the loop look at queued and wakeAt.
func (n *Node) wake() {
	select {
	case n.wakeup <- struct{}{}:
	default: // it will anyway
	}
}

// runQueued runs what was enqueued.
func (n *Node) runQueued() {
	n.mu.Lock()
	calls := n.queued
	n.queued = nil
	n.mu.Unlock()
	if len(calls) > 0 {
		n.now = n.clock() // see takeInputs
	}
	for _, do := range calls {
		n.watchdog.work.beat()
		do()
	}
}

// loop calls the protocol for inputs and queued calls, and when a timer is due.
func (n *Node) loop(ctx context.Context) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			n.relayMu.Lock()
			defer n.relayMu.Unlock()
			n.running = false
			n.changes.flush()
			return
		case <-n.wakeup:
			n.relayMu.Lock()
			n.step(func() { n.relay.Batch(n.runQueued) })
		case do := <-n.inputs:
			n.relayMu.Lock()
			n.step(func() {
				n.relay.Batch(func() {
					n.runQueued() // the sender of do may have enqueued something before
					n.posted.Add(-1)
					do()
					n.takeInputs(maxBatch)
				})
			})
		case <-timer.C:
			n.relayMu.Lock()
			n.step(func() {
				n.relay.Batch(func() { n.takeInputs(maxInputs) }) // if this process was stopped, peers may have answered in time
				n.relay.Tick(n.now)
			})
		}
		n.wakeAt = n.nextWake()
		timer.Reset(n.wakeAt.Sub(n.clock()))
		n.unlock()
	}
}

// runOrPost is like post, but calls do here if the protocol is free. That saves two switches between goroutines.
func (n *Node) runOrPost(do func()) bool { return n.tryRun(do) || n.post(do) }

// receive hands a link's messages to the protocol: in one step if that is free, else through the loop.
func (n *Node) receive(peer string, batch []agree.Message) {
	handled := n.tryRun(func() {
		for _, m := range batch {
			n.handle(peer, m)
		}
	})
	if handled {
		return
	}
	for _, m := range batch {
		n.post(func() { n.handle(peer, m) })
	}
}

func (n *Node) handle(peer string, m agree.Message) {
	n.watchdog.work.beat()
	n.metrics.received(m)
	if q, ok := m.(agree.Inquire); ok && q.Missed != "" && n.links.endIfSilent(q.Missed) {
		n.relay.LinkDown(n.now, q.Missed)
	}
	if agree.PriorityOf(m) == agree.PriorityReport {
		n.lag.isActive.Store(true)
	}
	n.relay.Receive(n.now, peer, m)
}

// tryRun calls do in a step of its own, and reports whether it did. It never overtakes what was posted: messages keep their order, and
// a process that was stopped first learns what has happened meanwhile.
func (n *Node) tryRun(do func()) bool {
	if n.posted.Load() > 0 || !n.relayMu.TryLock() {
		return false
	}
	defer n.unlock()
	if !n.running {
		return false
	}
	n.step(func() {
		n.relay.Batch(func() {
			n.runQueued()
			do()
		})
	})
	if n.nextWake().Before(n.wakeAt) {
		n.wake()
	}
	return true
}

// unlock releases relayMu after a step, and then sends the step's messages.
func (n *Node) unlock() {
	links := n.unflushed
	clear(n.unflushed[:])
	n.relayMu.Unlock()
	for _, l := range links {
		if l != nil {
			l.Flush()
		}
	}
}

// step calls the protocol and does what it decides. relayMu is held.
func (n *Node) step(call func()) {
	n.watchdog.beginStep()
	n.now = n.clock()
	call()
	n.updateOlder()
	n.updateUsage()
	out := n.relay.Take()
	n.carryOut(out)
	n.relay.Recycle(out)
	n.keyCount.Store(int64(n.relay.KeysRemembered()))
	n.changes.logDue(n.now, n.relay.Count)
	n.historyWriter.noteStep()
	n.watchdog.steps.beat()
}

// nextWake returns when the loop has something to do, in an hour at the latest.
func (n *Node) nextWake() time.Time {
	first := n.now.Add(time.Hour)
	for _, due := range [...]time.Time{n.relay.NextWithin(timerSlack), n.changes.due()} {
		if !due.IsZero() && due.Before(first) {
			first = due
		}
	}
	return first
}

// takeInputs handles up to most inputs that wait.
func (n *Node) takeInputs(most int) {
	for range most {
		select {
		case do := <-n.inputs:
			n.posted.Add(-1)
			n.now = n.clock() // it may have come during this step, and a commit must not predate its request
			n.watchdog.work.beat()
			do()
		default:
			return
		}
	}
}

// carryOut does what the protocol decided. Messages are sent last, because they announce what has happened here.
func (n *Node) carryOut(out agree.Output) {
	for _, d := range out.Decisions {
		n.watchdog.work.beat()
		switch d := d.(type) {
		case agree.Show:
			n.metrics.show(n.now, d)
			n.historyWriter.noteShow(&d)
			n.show(d)
		case agree.Replace:
			n.replace(d)
		case agree.Trimmed:
			if IsTopic(d.Topic) {
				n.Rings.LogTrimmed(d.Topic)
			}
		case agree.StateLost:
			n.warnOfLoss(d)
		case agree.Merged:
			if IsTopic(d.Topic) {
				n.reportMerges(d.Topic, n.relay.MergedUpTo(d.Topic))
				n.Rings.LogMerged(d.Topic, d.Route)
			}
		case agree.Opened:
			if IsTopic(d.Topic) {
				n.Rings.LogOpened(d.Topic, d.Log)
			}
		case agree.Backfill:
			n.tellBackfill(d)
		case agree.Deferred:
			n.tellDeferred(d)
		case agree.Over:
			if IsTopic(d.Topic) {
				n.Rings.LogEnded(d.Topic, d.Erased)
			}
			if d.Erased && !n.Alone {
				n.erasures.add(d.Topic)
			}
		case agree.Forget:
			if IsTopic(d.Topic) {
				n.Rings.LogForgotten(d.Topic)
			}
		case agree.Answer:
			n.passAnswer(d)
		case agree.Resumed:
			if f := n.routes[d.Ticket]; f != nil {
				delete(n.routes, d.Ticket)
				f(d.Route)
			}
		case agree.Ownership:
			if n.OwnershipChanged != nil {
				n.OwnershipChanged(d.Topic, d.Owner, d.Epoch)
			}
		case agree.Wanted, agree.Sourced:
			n.tellSources(d)
		case agree.Notice:
			if d.Name == unversionedNotice {
				n.warnOfUnversioned(d)
				continue
			}
			n.metrics.notice(d.Name)
			n.changes.add(n.now, d)
			if d.Name == skipNotice {
				n.lag.noteSkip(n.now, d)
			}
			n.Log.Debug("topic", "topic", d.Topic, "event", d.Name, "peer", d.Detail)
		}
	}
	for _, m := range out.Messages {
		n.watchdog.work.beat()
		n.metrics.sent(m.Message)
		if n.historyWriter.holdAck(m) {
			continue
		}
		if l := n.links.queue(m.To, m.Message); l == nil {
			continue
		} else if free := slices.Index(n.unflushed[:], nil); free >= 0 {
			n.unflushed[free] = l
		} else {
			l.WakeWriter()
		}
	}
}

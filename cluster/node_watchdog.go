package cluster

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
	"time"
)

// Pings and gossip have their own goroutines, so they go on while the protocol is stuck. The other relays
// would then keep this one as an owner or a parent, and vouch for topics that it no longer feeds. So a
// relay whose protocol is hung ends its links, which peers of every release understand.
//
// It stays in gossip. Otherwise it would take the others for dead, and commit alone when it recovers.

// The limits are counted in checks and not in time, so that a process that was stopped is not hung.
const (
	watchEvery = time.Second
	// hungAfter is for a protocol that does no work. A long step over many topics is not hung.
	hungAfter = 5
	// deadAfter is for a protocol that finishes no step, even if it works, as in an endless loop.
	deadAfter = 30
)

var errHung = errors.New("hung: the relay has stopped processing events")

// A watchdog tells a protocol that is stuck from one that is busy.
type watchdog struct {
	work   heartbeat // for each input, topic, decision and message
	steps  heartbeat
	isDead atomic.Bool

	resume chan struct{} // closed by the next step; nil: the checks are running. Guarded by Node.relayMu
}

// beginStep is called with Node.relayMu held.
func (w *watchdog) beginStep() {
	w.work.beat()
	if w.resume != nil {
		close(w.resume)
		w.resume = nil
	}
}

// A heartbeat counts the checks since something last happened.
type heartbeat struct{ missed atomic.Int32 }

func (h *heartbeat) beat() {
	if h.missed.Load() != 0 { // most calls write nothing
		h.missed.Store(0)
	}
}

// check returns how many earlier checks there were since the last beat.
func (h *heartbeat) check() int32 { return h.missed.Add(1) - 1 }

// CheckAlive returns an error while the protocol has been stuck for 30 seconds. It never blocks.
func (n *Node) CheckAlive() error {
	if n.watchdog.isDead.Load() {
		return errHung
	}
	return nil
}

// watchStalls checks the protocol and the disk until ctx ends.
func (n *Node) watchStalls(ctx context.Context) error {
	for pause(ctx, watchEvery) {
		runtime.Gosched() // a timer overtakes the goroutines that wait for a processor, and the protocol may be one
		n.checkProtocol()
		n.historyWriter.checkDisk()
		n.restUntilStep(ctx)
	}
	return nil
}

// restUntilStep spares an idle relay the checks if it has neither links nor a disk. It can then get
// stuck only in a step.
func (n *Node) restUntilStep(ctx context.Context) {
	mayRest := n.Alone && n.History.Folder == "" && !n.links.isSuspended.Load()
	if !mayRest || !n.relayMu.TryLock() {
		return
	}
	resume := make(chan struct{})
	n.watchdog.resume = resume
	n.relayMu.Unlock()
	select {
	case <-ctx.Done():
	case <-resume:
	}
}

func (n *Node) checkProtocol() {
	withoutWork := n.watchdog.work.check()
	withoutStep := n.watchdog.steps.check()
	if withoutStep > 0 {
		n.wake() // it may only be idle
	}
	isDead := withoutStep >= deadAfter
	isHung := isDead || withoutWork >= hungAfter
	n.watchdog.isDead.Store(isDead)
	wasHung := n.links.isSuspended.Swap(isHung)
	if isHung {
		n.links.endAll(errHung) // at each check, since a handshake may have been under way
	}
	// The log may be what has stopped the protocol, so the checks do not wait for it.
	switch {
	case isHung && !wasHung:
		go n.Log.Error("the relay is hung: it has stopped processing events")
	case wasHung && !isHung:
		go n.Log.Info("the relay processes events again")
	}
}

// endAll ends every link.
func (ls *Links) endAll(cause error) {
	for _, l := range ls.current() {
		l.End(cause)
	}
}

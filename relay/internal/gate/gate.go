// Package gate runs an admission.Queue for an engine. It adds the lock, the clock, and the goroutine
// that starts key exchanges when the process has time for them. It decides nothing.
package gate

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"freshet/relay/internal/admission"
	"freshet/relay/internal/clientnet"
	"freshet/relay/internal/cpu"
)

// A Gate is safe for concurrent use. Its methods are those of admission.Queue. Any of them may call
// Dismiss on any ticket's Conn, without the gate's lock. Only Run calls Start.
type Gate struct {
	// Static after construction.
	epoch time.Time
	wake  chan struct{}

	mu        sync.Mutex
	queue     *admission.Queue
	isTicking bool // Run will advance the queue within admission.Tick
}

// New returns a Gate. Nobody starts or times out until Run.
func New(config admission.Config, limits admission.Limits) *Gate {
	return &Gate{epoch: time.Now(), wake: make(chan struct{}, 1), queue: admission.New(config, limits)}
}

// Run advances the queue until ctx ends.
func (g *Gate) Run(ctx context.Context) {
	var idle idleWaiter
	defer idle.close()
	tick := time.NewTimer(admission.Tick)
	defer tick.Stop()
	for {
		select {
		case <-g.wake:
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		started, cores := 0, cpu.Cores()
		g.update(func(now time.Duration) {
			started = g.queue.Advance(now, cores)
			g.isTicking = g.queue.Counts().All > 0
			if g.isTicking {
				tick.Reset(admission.Tick)
			}
		})
		if started > 0 {
			idle.wait()
		}
	}
}

// update changes the queue, carries out its decisions, and wakes Run if that has work.
func (g *Gate) update(change func(now time.Duration)) {
	g.mu.Lock()
	now := time.Since(g.epoch)
	change(now)
	decisions := g.queue.TakeDecisions()
	needsTicks := !g.isTicking && g.queue.Counts().All > 0
	hasWork := needsTicks || g.queue.Ready(now)
	g.mu.Unlock()

	for _, d := range decisions {
		if d.Verdict == admission.Started {
			d.Conn.Start()
		} else {
			d.Conn.Dismiss(d.Verdict)
		}
	}
	if hasWork {
		select {
		case g.wake <- struct{}{}:
		default:
		}
	}
}

func (g *Gate) Arrive(t *admission.Ticket, client netip.Addr) {
	g.update(func(now time.Duration) { g.queue.Arrive(t, clientnet.Of(client), now) })
}

func (g *Gate) TryArrive(t *admission.Ticket, client netip.Addr) (ok bool) {
	g.update(func(now time.Duration) { ok = g.queue.TryArrive(t, clientnet.Of(client), now) })
	return ok
}

func (g *Gate) Identify(t *admission.Ticket, client netip.Addr) {
	g.update(func(now time.Duration) { g.queue.Identify(t, clientnet.Of(client), now) })
}

func (g *Gate) Hello(t *admission.Ticket) {
	g.update(func(now time.Duration) { g.queue.Hello(t, now) })
}

func (g *Gate) Leave(t *admission.Ticket) (was admission.Stage) {
	g.update(func(time.Duration) { was = g.queue.Leave(t) })
	return was
}

func (g *Gate) Abandon(t *admission.Ticket) (was admission.Stage) {
	g.update(func(now time.Duration) { was = g.queue.Abandon(t, now) })
	return was
}

func (g *Gate) Finish(t *admission.Ticket, isServed bool) (was admission.Stage) {
	g.update(func(now time.Duration) { was = g.queue.Finish(t, isServed, now) })
	return was
}

func (g *Gate) GiveWay() (ok bool) {
	g.update(func(now time.Duration) { ok = g.queue.GiveWay(now) })
	return ok
}

func (g *Gate) Computed(took time.Duration) {
	g.update(func(time.Duration) { g.queue.Computed(took) })
}

func (g *Gate) SetLimits(limits admission.Limits) {
	g.update(func(time.Duration) { g.queue.SetLimits(limits) })
}

func (g *Gate) Drain() { g.update(func(time.Duration) { g.queue.Drain() }) }

func (g *Gate) Close() { g.update(g.queue.Close) }

func (g *Gate) Limits() admission.Limits {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.queue.Limits()
}

func (g *Gate) Counts() admission.Counts {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.queue.Counts()
}

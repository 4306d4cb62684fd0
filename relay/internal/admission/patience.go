package admission

import (
	"net/netip"
	"time"
)

const (
	// shortWait is a wait that every client tolerates.
	shortWait = time.Second
	// longWait is one that most do. Oldest first, it absorbs a slight overload without starving anybody.
	longWait = 5 * time.Second
	// hopelessWork is the CPU time of a line that is sure to reach longWait. Serving it oldest first until
	// then would only waste key exchanges on those who are about to give up.
	hopelessWork = 2 * longWait

	// impatientShare is the part of the long waiters that must give up to change the order. Some
	// always leave, for reasons of their own.
	impatientShare = 0.25
	// patienceSamples is about how many waiters that share is taken over.
	patienceSamples = 32
	// impatientFor covers the backoff of those who have given up, since they return as impatient.
	impatientFor = 30 * time.Second
)

// patience learns from those that have waited for more than shortWait whether clients put up with it.
type patience struct {
	gaveUp         float64 // their share, as a moving average
	impatientUntil time.Duration
}

func (p *patience) learn(isServed bool, now time.Duration) {
	p.gaveUp -= p.gaveUp / patienceSamples
	if !isServed {
		p.gaveUp += 1.0 / patienceSamples
	}
	if p.gaveUp >= impatientShare {
		*p = patience{impatientUntil: now + impatientFor}
	}
}

// tolerableWait returns how long the oldest waiter of a line may have waited before the newest goes first.
func (q *Queue) tolerableWait(line *list[Ticket], now time.Duration) time.Duration {
	mayBeImpatient := !q.config.SeesDepartures || now < q.patience.impatientUntil
	isHopeless := q.budget.timeFor(line.len) > hopelessWork
	if mayBeImpatient || isHopeless || q.mayHaveUrgent(line) {
		return shortWait
	}
	return longWait
}

// mayHaveUrgent reports whether a health check or a publish may be among a line's waiters. These
// time out early, and are too few for patience to notice. Behind a proxy they look like viewers.
func (q *Queue) mayHaveUrgent(line *list[Ticket]) bool {
	if line != &q.order.shared {
		return line.first().client.rank > Unknown
	}
	proxies := q.clients[netip.Prefix{}]
	return proxies != nil && proxies.waiters() > 0
}

// hasWaitedLong reports whether t's time in line, so far or in all, is at least shortWait.
func (t *Ticket) hasWaitedLong(now time.Duration) bool {
	switch t.stage {
	case Waiting:
		return now-t.since >= shortWait
	case Shaking:
		return t.startedLate
	}
	return false
}

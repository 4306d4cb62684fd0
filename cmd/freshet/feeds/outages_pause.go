package feeds

import "time"

// A relay that was paused, by SIGSTOP or with its virtual machine, has missed the reports that renew its
// leases, and other relays may have taken over its pulls. So it keeps its marks until reports arrive again,
// and does not report on its pulls until it has had time to learn which are still its own.

const (
	// leastPause is the shortest time between two rounds that means a pause. A round waits for a hanging
	// relay for less.
	leastPause = 3 * time.Second
	// holdAfterPause is for how long only urgent reports are sent. It suffices to rejoin the cluster, and
	// for a pull that returns to this relay to show that it works.
	holdAfterPause = 5 * time.Second
	// leaseAfterPause limits what a lease gets back, since the outage may have ended during the pause. It
	// outlasts the hold and the next repeat of a relay that was paused too.
	leaseAfterPause = holdAfterPause + outageRepeat + time.Second
)

// notePause finds out whether this relay has been paused since the last call. The caller holds mu.
func (o *outages) notePause() {
	if o.ranAt.IsZero() {
		return
	}
	now := time.Now()
	pause, wasHolding := now.Sub(o.ranAt), o.ranAt.Before(o.heldUntil)
	o.ranAt = now
	if pause < leastPause {
		return
	}
	if !wasHolding { // otherwise a relay that stalls again and again would never report
		o.heldUntil = now.Add(holdAfterPause)
	}
	for s, l := range o.leases {
		if left := l.until.Sub(now); left < leaseAfterPause {
			l.until = now.Add(min(left+pause, leaseAfterPause))
			o.leases[s] = l
		}
	}
}

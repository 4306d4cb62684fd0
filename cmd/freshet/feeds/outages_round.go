package feeds

import (
	"context"
	"time"
)

// A round reports this relay's outages to all relays, and updates its display. Rounds do not overlap, so no
// report overtakes another. One begins every outageTick while something is down, or at once if it is urgent.
type round struct {
	urgent  map[scope]bool // guarded by outages.mu until the round begins
	hurried chan struct{}  // closed when urgent gets its first scope
	done    chan struct{}  // closed when the other relays have answered, or failed to
}

// run makes the rounds until ctx ends. broadcast waits for the other relays.
func (o *outages) run(ctx context.Context, broadcast func([]report)) {
	var repeated time.Time
	for tick := time.Tick(outageTick); ; {
		r := o.awaitRound(ctx, tick)
		if r == nil {
			return
		}
		repeat := time.Since(repeated) >= outageRepeat
		if repeat {
			repeated = time.Now()
		}
		reports := o.due(repeat, r.urgent)
		o.setClearing(reports)
		o.accept(reports)
		o.show()
		broadcast(reports)
		o.setClearing(nil)
		close(r.done)
		o.awaitTrouble(ctx)
	}
}

// setClearing takes the reports that are under way.
func (o *outages) setClearing(reports []report) {
	clearing := map[scope]bool{}
	for _, r := range reports {
		if r.Since == 0 {
			clearing[r.scope] = true
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.clearing = clearing
}

// awaitRound returns the next round when it begins, or nil when ctx ends.
func (o *outages) awaitRound(ctx context.Context, tick <-chan time.Time) *round {
	o.mu.Lock()
	r := o.nextRound()
	o.mu.Unlock()
	select {
	case <-ctx.Done():
		return nil
	case <-tick:
	case <-r.hurried:
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.next = nil
	return r
}

// nextRound returns the round that has not begun yet. The caller holds mu.
func (o *outages) nextRound() *round {
	if o.next == nil {
		o.next = &round{urgent: map[scope]bool{}, hurried: make(chan struct{}), done: make(chan struct{})}
	}
	return o.next
}

// hurry makes the next round urgent, and returns it. The caller holds mu.
func (o *outages) hurry(s scope) *round {
	r := o.nextRound()
	if len(r.urgent) == 0 {
		close(r.hurried)
	}
	r.urgent[s] = true
	o.wake()
	return r
}

// isMarked reports whether any relay may tell viewers of an outage of a pull at this relay, now or after the next round.
func (o *outages) isMarked(s scope) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	_, isReported := o.leases[s]
	return isReported || o.isDown(s) || o.clearing[s]
}

// awaitShown returns when the relays show the status of a pull at this relay, or ctx ends. A relay of a release
// before 0.6.0 has only been told by then, and shows it within outageTick.
func (o *outages) awaitShown(ctx context.Context, s scope) {
	if !o.isMarked(s) {
		return
	}
	o.mu.Lock()
	r := o.hurry(s)
	o.mu.Unlock()
	select {
	case <-r.done:
	case <-ctx.Done():
	}
}

// awaitTrouble waits for a change, unless something is down or a round is planned.
func (o *outages) awaitTrouble(ctx context.Context) {
	busy := make(chan struct{})
	o.mu.Lock()
	trouble := len(o.leases) > 0 || o.next != nil
	for _, since := range o.pulled {
		trouble = trouble || !since.IsZero()
	}
	o.busy = busy
	if !trouble {
		o.ranAt = time.Time{} // this wait is no pause
	}
	o.mu.Unlock()
	if !trouble {
		select {
		case <-busy:
		case <-ctx.Done():
		}
	}
}

// wake ends awaitTrouble. The caller holds mu.
func (o *outages) wake() {
	if o.busy != nil {
		close(o.busy)
		o.busy = nil
	}
}

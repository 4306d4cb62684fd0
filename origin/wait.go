package origin

import (
	"context"
	"time"
)

// A waiter does what falls due while the pull waits for its origin.
type waiter struct {
	caller   *caller
	keys     *plannedKeys
	position *position
	gaps     *gapWriter
	planner  *keyPlanner
}

// call runs a function that waits for the origin. With a KeyPlan, or while gaps are owed, it does so on another
// goroutine, and sees to those meanwhile. So wait must not use the pull, and with a KeyPlan the batch must be empty.
func (wt *waiter) call(ctx context.Context, wait func(*caller)) {
	defer wt.saveWait()
	if wt.keys == nil && !wt.gaps.owesGaps() {
		wait(wt.caller)
		return
	}
	done := make(chan struct{})
	go func(c *caller) {
		defer close(done)
		wait(c)
	}(wt.caller)
	for isOver := false; !isOver; {
		until := wt.gaps.repeatGapsIfDue(ctx)
		if wt.keys != nil {
			wt.planner.followPlanWhileWaiting(ctx)
			isOver = wt.keys.await(ctx, done, until)
		} else {
			isOver = until.IsZero() || isDoneBy(done, until)
		}
	}
	<-done
}

func isDoneBy(done <-chan struct{}, until time.Time) bool {
	select {
	case <-done:
		return true
	case <-time.After(time.Until(until)):
		return false
	}
}

// saveWait passes on the place if the Throttle has a longer wait, so that both can be saved.
func (wt *waiter) saveWait() {
	if wt.caller.extended {
		wt.caller.extended = false
		wt.position.save()
	}
}

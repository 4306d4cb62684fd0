package origin

import (
	"context"
	"sync"
	"time"
)

// pruneRetry is the wait after a failure to remove keys without a connection.
const pruneRetry = time.Second

// followPlanDuring calls wait, which blocks on the provider or the clock. Meanwhile another goroutine
// has the pull, and applies the changes of its KeyPlan. The batch must be empty. wait must hold
// plannedKeys.applying to use the cursor, and must use nothing else that a commit changes.
func (p *pull) followPlanDuring(ctx context.Context, wait func()) {
	if p.source.KeyPlan == nil {
		wait()
		return
	}
	follow := p.keepPruned
	if p.keys.interrupt != nil {
		follow = p.keepSubscribed
	}
	// Only the waits end with waiting: a commit that is under way must finish.
	waiting, stop := context.WithCancel(ctx)
	var following sync.WaitGroup
	following.Go(func() { follow(ctx, waiting) })
	defer following.Wait()
	defer stop()
	wait()
}

// keepSubscribed updates the subscriptions of the connection until waiting ends. After an error the
// interrupt stays due, so next tries again and reports it.
func (p *pull) keepSubscribed(ctx, waiting context.Context) {
	k := &p.keys
	for {
		select {
		case <-waiting.Done():
			return
		case <-k.interrupt.Done():
		}
		if k.connection.Err() != nil {
			return
		}
		k.applying.Lock()
		err := p.updateSubscriptions(ctx, k.connection)
		k.applying.Unlock()
		if err != nil {
			return
		}
	}
}

// keepPruned removes released keys from the state until waiting ends.
func (p *pull) keepPruned(ctx, waiting context.Context) {
	k := &p.keys
	for p.readPlan(waiting) == nil {
		k.applying.Lock()
		p.dropSubscribed(nil) // a response that is under way must not bring them back
		_, err := p.pruneState(ctx)
		k.applying.Unlock()
		wait := time.Until(k.auditAt)
		if err != nil {
			wait = pruneRetry
		}
		select {
		case <-waiting.Done():
			return
		case <-k.current.Done():
		case <-time.After(wait):
		}
	}
}

package origin

import (
	"context"
	"errors"
	"time"

	"freshet/origin/internal/health"
)

// A relay moves a feed that its origin refuses. This file tells it of refusals, and lends it the pause between two
// attempts, in which another relay can try the origin without reading at the same time.

// judge is called when an attempt has ended, before health.Ended.
func (p *pull) judge(err error) (_ health.Verdict, cause error) {
	_, isReported := errors.AsType[*ProviderError](err)
	return p.scope.health.Judge(err, p.conn.hasOriginFailed || isReported)
}

// reportVerdict takes the wait before the next attempt, and returns what is left of it. isSooner says that the Log
// has shortened it.
func (p *pull) reportVerdict(ctx context.Context, verdict health.Verdict, err error, wait time.Duration) (left time.Duration, isSooner bool) {
	log := p.source.optional.verdicts
	if log == nil {
		return wait, false
	}
	if verdict != health.Refused {
		log.AttemptEnded(err, verdict == health.Accepted)
		return wait, false
	}
	if wait == 0 { // the next URL is tried at once
		return wait, false
	}
	due, held, keys := time.Now().Add(wait), p.throttledFor(), p.askedKeys()
	var mostWait time.Duration
	p.call(ctx, func(*caller) { mostWait = log.OriginRefused(ctx, err, wait, held, keys) })
	if mostWait > 0 {
		return min(time.Until(due), mostWait), true
	}
	return time.Until(due), false
}

// reportBlame is reportVerdict for a poll that blameKeys has taken care of. Its Reconciler plans the next request.
func (p *pull) reportBlame(ctx context.Context, err error) (wait time.Duration) {
	if p.keys.poll.IsWorking() {
		return 0
	}
	wait, isSooner := p.reportVerdict(ctx, health.Refused, err, p.source.can.Poll)
	if !isSooner {
		return 0
	}
	p.endKeys()
	return wait
}

// throttledFor returns how long none of the URLs may be called.
func (p *pull) throttledFor() time.Duration {
	least := p.source.Throttle.left(p.url())
	for _, url := range p.scope.urls {
		least = min(least, p.source.Throttle.left(url))
	}
	return least
}

// askedKeys returns the keys that the last attempt was for.
func (p *pull) askedKeys() []string {
	if p.keys != nil && p.keys.socket != nil {
		return p.keys.wanted
	}
	return p.caller.keys
}

package origin

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"freshet/origin/internal/continuity"
	"freshet/origin/internal/health"
)

// A relay moves a feed that its origin refuses. This file tells it of refusals, and lends it the pause between two
// attempts, in which another relay can try the origin without reading at the same time. It also handles an origin
// that refuses only an id, or some keys.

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
	due, held, keys := time.Now().Add(wait), p.throttledFor(), p.in.planner.askedKeys()
	var mostWait time.Duration
	p.in.waiter.call(ctx, func(*caller) { mostWait = log.OriginRefused(ctx, err, wait, held, keys) })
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
	p.in.planner.endKeys()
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

// describeAttempt says how an attempt has ended that began at a time. Only an HTTPStream can refuse an id.
func (p *pull) describeAttempt(began time.Time, resumed bool, r Reader, err error) continuity.Attempt {
	a := continuity.Attempt{URL: p.nextURL, Took: time.Since(began), IsAwaited: p.isAwaited()}
	if _, isHTTP := p.source.transport.(HTTPStream); !isHTTP {
		return a
	}
	a.Resumed = resumed
	if status, ok := errors.AsType[*StatusError](err); ok && r == nil {
		a.Status, a.Advised = status.Status, status.after > 0
	} else if empty, ok := errors.AsType[emptyError](err); ok {
		a.Status, a.IsEmpty, a.Advised = http.StatusOK, true, empty.hasRetryAfter
	} else if response, ok := r.(responseReader); ok {
		a.Status, a.Advised = http.StatusOK, response.isAdvised()
		a.IsEmpty = errors.Is(err, io.EOF) && !p.conn.hasMessages && p.out.position.continuity.Request() == p.caller.last.After
	}
	return a
}

// checkRefusal follows up on an attempt that has failed with err, and reports whether to repeat it at once.
// Otherwise it returns the error that counts: for viewers who wait, that is not one about their id.
func (p *pull) checkRefusal(ctx context.Context, err error) (retries bool, _ error) {
	attempt := p.attempt
	refused := p.out.position.continuity.Cursor()
	switch p.out.position.continuity.Ended(attempt) {
	case continuity.Retry:
		p.out.position.save()
		if p.source.mayWarn() {
			p.scope.log.Warn("feed gave up an id that its origin refuses", "id", p.source.redact(refused))
		}
		return true, err
	case continuity.Probe:
		failure := p.probe(ctx, attempt)
		retries = p.out.position.continuity.Probed(failure == nil) == continuity.Retry
		if attempt.IsAwaited && !retries {
			err = failure
		}
	}
	return retries, err
}

var errStayedOpen = errors.New("the probe's stream has stayed open")

// probe repeats a refused attempt without the id, and discards what comes. It returns nil if the origin serves that.
func (p *pull) probe(ctx context.Context, refused continuity.Attempt) (err error) {
	p.caller.url, p.caller.cursor = p.scope.urls[refused.URL], ""
	var lastID string
	connection, disconnect := context.WithCancelCause(ctx)
	defer disconnect(nil)
	p.in.waiter.call(ctx, func(c *caller) {
		var r Reader
		if r, err = c.dial(connection); err != nil {
			return
		}
		defer r.Close()
		defer time.AfterFunc(continuity.RefusalTime, func() { disconnect(errStayedOpen) }).Stop()
		for err == nil {
			_, err = r.Next(connection)
		}
		lastID = r.Place()
	})
	isPollWithNews := errors.Is(err, io.EOF) && lastID != "" && lastID != p.out.position.continuity.Cursor()
	if context.Cause(connection) == errStayedOpen || isPollWithNews && !refused.IsAmbiguous() {
		err = nil
	}
	p.caller.failed(err)
	p.in.waiter.saveWait()
	p.caller.session.Ended(outcomeOf(err))
	return err
}

// blameKeys reports whether a poll may have been refused for some of its keys. The next one then lacks
// them, and the feed is down only if no others are served.
func (p *pull) blameKeys(err error) bool {
	refusal, ok := errors.AsType[*StatusError](err)
	if !ok || p.keys == nil || p.source.can.Poll == 0 {
		return false
	}
	if status := refusal.Status; status/100 != 4 || status == http.StatusUnauthorized || status == http.StatusTooManyRequests {
		return false
	}
	suspects := p.keys.poll.Refused(time.Now())
	if len(suspects) == 0 {
		return false
	}
	if p.source.mayExplain("keys refused", "", explainEvery) {
		p.scope.log.Warn("poll refused: the keys that may be the reason are left out, and tried in smaller groups",
			"keys", len(suspects), "first", suspects[0], "error", p.source.Describe(err))
	}
	if !p.keys.poll.IsWorking() { // the URL or the credentials may be wrong
		p.nextURL, _, _ = p.scope.health.Ended(err)
	}
	return true
}

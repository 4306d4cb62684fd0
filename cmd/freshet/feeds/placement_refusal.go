package feeds

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"freshet/origin"
)

// A relay that its origin refuses cannot tell whether all others are refused too. A move would tell, but it costs
// what the pull remembers, and restarts the alerts. So the feed moves only on evidence:
//
//  1. The origin refuses this relay, and viewers will be told before the next attempt.
//  2. Right after that, another relay probes the origin (probe.go). The pull waits, so the two never read at once.
//  3. The probe passes. The origin may just have recovered, so this relay tries again for confirmFor.
//  4. It is still refused, and hands the feed to the other relay.

const (
	// One refusal gets probesAtOnce probes, and one more in each probeInterval. A relay makes another after that
	// interval, or when the origin's status has changed.
	probesAtOnce  = 4
	probeInterval = 4 * time.Minute
	// declinedFor is how long a relay is not asked again that has made no probe.
	declinedFor = 5 * time.Second
	// A probe can take the wait before the next attempt, within these bounds.
	leastProbeTime, mostProbeTime = 10 * time.Second, 30 * time.Second
	// patienceWithRetryAfter is how long the first request after a Retry-After is left to the pull.
	patienceWithRetryAfter = time.Minute

	confirmFor   = 2500 * time.Millisecond // three attempts that fail at once
	handoverTime = 10 * time.Second        // then the pull goes on
)

// A refusal is a run of attempts that the origin has refused.
type refusal struct {
	since time.Time // static

	// Owned by the pull.
	status   int // of the last attempt; 0 = it had none
	budget   *rate.Limiter
	askAt    map[string]time.Time // by relay: when it may be asked for a probe again
	heir     string               // the relay whose probe has passed; "" = none
	passedAt time.Time
}

func newRefusal(since time.Time) *refusal {
	return &refusal{since: since, budget: rate.NewLimiter(rate.Every(probeInterval), probesAtOnce), askAt: map[string]time.Time{}}
}

// noteHealth takes what the Source reports to its Health.
func (f *steadyFeed) noteHealth(source *origin.Source, failure error) {
	f.outages.noteHealth(failure, scopesOf(source)...)
	if isConnected(failure) {
		f.standing.noteAccepted()
	}
}

// isConnected reports whether the origin serves a Source that has reported this to its Health.
func isConnected(failure error) bool {
	var behind interface{ Behind() bool }
	return failure == nil || causeOf(failure) == causeSilence || errors.As(failure, &behind)
}

// AttemptEnded is an optional method of origin.Log.
func (f *steadyFeed) AttemptEnded(_ error, wasServed bool) {
	if wasServed {
		f.standing.noteAccepted()
	}
}

// OriginRefused is an optional method of origin.Log.
func (f *steadyFeed) OriginRefused(ctx context.Context, cause error, wait, held time.Duration, keys []string) (retrySoon bool) {
	r := f.standing.noteRefused()
	if status := statusOf(cause); status != r.status { // the origin may be back, though not for this relay
		r.status = status
		clear(r.askAt)
	}
	switch {
	case f.pulled.Load().KeyPlan != nil && len(keys) == 0: // a probe without keys would prove nothing
		r.heir = ""
	case r.heir == "" && r.isWorthProbing(wait, held):
		r.heir = f.findHeir(ctx, r, time.Now().Add(max(wait, held)), time.Now().Add(held), keys)
		r.passedAt = time.Now()
	case r.heir != "" && time.Since(r.passedAt) >= confirmFor:
		f.yield(ctx, r.heir, cause)
		r.heir = ""
	}
	return r.heir != ""
}

// isWorthProbing takes the pull's backoff, and for how long Retry-After holds all requests back.
func (r *refusal) isWorthProbing(wait, held time.Duration) bool {
	lasted := time.Since(r.since)
	// A probe takes its own time, or brings another Retry-After.
	delaysPull := held > 0 && held+max(held, probeHold) > wait
	if delaysPull {
		return lasted >= patienceWithRetryAfter
	}
	return lasted+wait >= outageDelay
}

// findHeir asks other relays for probes, one at a time, until the pull is due. It returns the one whose probe has
// passed, or "".
func (f *steadyFeed) findHeir(ctx context.Context, r *refusal, due, notBefore time.Time, keys []string) string {
	candidates := slices.DeleteFunc(f.node.PossibleOwners(f.topic), func(relay string) bool {
		return relay == f.store.node.Name || time.Now().Before(r.askAt[relay])
	})
	slices.SortStableFunc(candidates, func(a, b string) int { return r.askAt[a].Compare(r.askAt[b]) })
	for _, relay := range candidates {
		if r.budget.Tokens() < 1 || !pause(ctx, time.Until(notBefore)) {
			break
		}
		result := f.askForProbe(ctx, relay, keys, min(max(time.Until(due), leastProbeTime), mostProbeTime))
		if result.Outcome == probeDeclined {
			r.askAt[relay] = time.Now().Add(declinedFor)
		} else {
			r.askAt[relay] = time.Now().Add(probeInterval)
			r.budget.Allow()
		}
		f.heed(result.Waits)
		if result.Outcome == probePassed {
			return relay
		}
		if len(result.Waits) > 0 || !time.Now().Before(due) {
			break
		}
	}
	return ""
}

// heed takes the Retry-After that a probe has got, and records it for a successor.
func (f *steadyFeed) heed(waits map[string]time.Time) {
	if !f.throttle.Merge(waits) {
		return
	}
	f.change(func() {
		if f.moved == nil {
			f.moved = new(f.place)
		}
	})
}

// yield hands the feed to another relay, which ends ctx. If that takes too long, the feed stays.
func (f *steadyFeed) yield(ctx context.Context, to string, cause error) {
	redacted := errors.New(f.pulled.Load().Describe(cause))
	f.standing.decide(move{to: to, cause: redacted, isRefusal: true})
	pause(ctx, handoverTime)
	f.standing.decide(move{})
}

// pause waits. It returns false if ctx has ended.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

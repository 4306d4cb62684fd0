package feeds

import (
	"errors"
	"time"
)

// Viewers are told of every outage alike. On-call needs to know more: a source with nothing to report
// is no broken feed, and neither is one that sends more than the cluster commits.

// A cause says why a pull is down.
type cause int

const (
	causeFailure cause = iota
	causeSilence       // only its event_timeout has expired
	causeLag           // its messages have waited too long. That has lasted already, so viewers are told at once
)

// lateAfter is how long a message has waited when causeLag begins. The outage counts from its arrival.
const lateAfter = 5 * time.Second

func causeOf(failure error) cause {
	var silent interface{ Silent() bool }
	var late interface{ Late() bool }
	switch {
	case errors.As(failure, &silent) && silent.Silent():
		return causeSilence
	case errors.As(failure, &late) && late.Late():
		return causeLag
	}
	return causeFailure
}

// noteHealth takes what a Source reports to its Health.
func (o *outages) noteHealth(failure error, scopes ...scope) {
	o.set(failure == nil, scopes...)
	why := causeOf(failure)

	o.mu.Lock()
	defer o.mu.Unlock()
	if o.causes == nil {
		o.causes = map[scope]cause{}
	}
	for _, s := range scopes {
		if why == causeLag && o.causes[s] != causeLag {
			o.hurry(s)
			if _, isReported := o.leases[s]; !isReported && time.Since(o.pulled[s]) < lateAfter {
				o.pulled[s] = time.Now().Add(-lateAfter)
			}
		}
		if why == causeFailure {
			delete(o.causes, s)
		} else {
			o.causes[s] = why
		}
	}
}

// isDown reports whether viewers are told that a pull at this relay is down. The caller holds mu.
func (o *outages) isDown(s scope) bool {
	since := o.pulled[s]
	_, isReported := o.leases[s]
	return !since.IsZero() && (isReported || o.causes[s] == causeLag || time.Since(since) >= outageDelay)
}

// count returns how many scopes are down for a cause other than causeFailure.
func (o *outages) count(why cause) (n float64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for s, itsCause := range o.causes {
		if itsCause == why && o.isDown(s) {
			n++
		}
	}
	return n
}

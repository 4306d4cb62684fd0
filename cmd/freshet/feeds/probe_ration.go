package feeds

import (
	"slices"
	"time"
)

const (
	// firstProbes come at once, since the first relay that is asked may be wrong too.
	firstProbes = 2
	// One more follows whenever the ration has lasted three times as long, within these intervals.
	leastProbeInterval, mostProbeInterval = 20 * time.Second, 4 * time.Minute
	// So does one for each new status, up to this many statuses: the origin may be back, though not for this relay.
	probedStatuses = 4
	// declinedFor is how long a relay is not asked again that has made no probe.
	declinedFor = 5 * time.Second
	// rationKeptFor is how long after a probe a new refusal continues the ration.
	rationKeptFor = 10 * time.Minute
)

// A probeRation limits the probes of refusals that follow each other closely, so that an origin gets only a few
// if it is down for all, or limits their rate.
type probeRation struct {
	since    time.Time // the start of its first refusal
	left     int
	nextAt   time.Duration // the age at which left rises
	statuses []int         // that the origin has answered; 0 = none

	probedAt, declinedAt map[string]time.Time // by relay
}

func newProbeRation(since time.Time) *probeRation {
	return &probeRation{
		since: since, left: firstProbes, nextAt: leastProbeInterval,
		probedAt: map[string]time.Time{}, declinedAt: map[string]time.Time{},
	}
}

// isInUse reports whether a probe was made within rationKeptFor.
func (r *probeRation) isInUse() bool {
	for _, at := range r.probedAt {
		if time.Since(at) < rationKeptFor {
			return true
		}
	}
	return false
}

// refill takes the status of the newest attempt.
func (r *probeRation) refill(status int) {
	age := time.Since(r.since)
	if age >= r.nextAt {
		r.left++
		r.nextAt = age + min(2*age, mostProbeInterval)
	}
	if len(r.statuses) < probedStatuses && !slices.Contains(r.statuses, status) {
		r.left++
		r.statuses = append(r.statuses, status)
	}
	r.left = min(r.left, firstProbes)
}

// order returns the relays that may be asked, round-robin. It changes its argument.
func (r *probeRation) order(relays []string) []string {
	relays = slices.DeleteFunc(relays, func(relay string) bool { return time.Since(r.declinedAt[relay]) < declinedFor })
	slices.SortStableFunc(relays, func(a, b string) int { return r.probedAt[a].Compare(r.probedAt[b]) })
	return relays
}

func (r *probeRation) spend(relay, outcome string) {
	if outcome == probeDeclined {
		r.declinedAt[relay] = time.Now()
		return
	}
	r.probedAt[relay] = time.Now()
	r.left--
}

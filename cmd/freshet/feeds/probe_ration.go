package feeds

import (
	"slices"
	"time"
)

const (
	// firstProbes come at once, since the first relay that is asked may be wrong too.
	firstProbes = 2
	// One more follows whenever the refusal has lasted three times as long, within these intervals.
	leastProbeInterval, mostProbeInterval = 20 * time.Second, 4 * time.Minute
	// So does one for each new status, up to this many statuses: the origin may be back, though not for this relay.
	probedStatuses = 4
	// declinedFor is how long a relay is not asked again that has made no probe.
	declinedFor = 5 * time.Second
)

// A probeRation limits the probes of one refusal, so that an origin which is down for all gets only a few.
type probeRation struct {
	left     int
	nextAt   time.Duration // the refusal's age at which left rises
	statuses []int         // that the origin has answered; 0 = none

	probedAt, declinedAt map[string]time.Time // by relay
}

func newProbeRation() probeRation {
	return probeRation{left: firstProbes, nextAt: leastProbeInterval, probedAt: map[string]time.Time{}, declinedAt: map[string]time.Time{}}
}

// refill takes the refusal's age, and the status of its newest attempt.
func (r *probeRation) refill(age time.Duration, status int) {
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

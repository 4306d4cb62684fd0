package relay

import (
	"context"
	"maps"
	"slices"
	"time"
)

// refusalsEvery is the shortest time between two log lines about refusals. An attacker can cause any number of them.
const refusalsEvery = time.Minute

// usualAbandoned is how many clients may leave the queue of arrivals between two checks without a warning.
const usualAbandoned = 10

// logRefusals logs how often limits were reached, until ctx ends.
func (r *Relay) logRefusals(ctx context.Context) {
	tick := time.NewTicker(refusalsEvery / 6) // so that the first refusals are logged soon
	defer tick.Stop()
	var logged map[limit]uint64
	var loggedAbandoned uint64
	var at time.Time
	for {
		select {
		case now := <-tick.C:
			if now.Sub(at) < refusalsEvery {
				continue
			}
			counts := r.metrics.hits.refusals()
			var times []any
			for _, l := range slices.Sorted(maps.Keys(counts)) {
				if n := counts[l] - logged[l]; n > 0 {
					times = append(times, "limits."+string(l), n)
				}
			}
			if len(times) > 0 {
				r.config.Log.Warn("clients were refused because limits were reached", times...)
				logged, at = counts, now
			}
			waiting, abandoned := r.countArrivals()
			if n := abandoned - loggedAbandoned; n > usualAbandoned {
				r.config.Log.Warn("clients gave up while they waited for a handshake", "clients", n, "waiting", waiting)
				at = now
			}
			loggedAbandoned = abandoned
		case <-ctx.Done():
			return
		}
	}
}

package topic

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// pollPause is how long a topic counts as watched after its last subscriber. A client that polls is
// hardly ever present during a scrape.
const pollPause = time.Minute

func (s *Set) registerSourceMetrics() {
	register := promauto.With(s.config.Metrics)
	register.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "freshet_relay_down_topics",
		Help: "Topics whose source is down for any reason, and that have had a viewer here in the last minute.",
	}, func() float64 { return s.countWatched((*topic).isDown) })
	register.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "freshet_relay_quiet_topics",
		Help: "Those of freshet_relay_down_topics that are down only because their own rule's event_timeout has expired.",
	}, func() float64 { return s.countWatched((*topic).isQuiet) })
}

func (s *Set) countWatched(matches func(*topic) bool) (n float64) {
	leftAfter := time.Now().Add(-pollPause).Unix()
	s.eachInSteps(func(t *topic) {
		a := &t.audience
		a.mu.Lock()
		isWatched := a.present > 0 || int64(a.leftAt) >= leftAfter
		a.mu.Unlock()
		if isWatched && matches(t) {
			n++
		}
	})
	return n
}

// isDown is source().isDown() for a topic whose subscribers may have left.
func (t *topic) isDown() bool { return t.audience.source.Load().isDown() || t.isSilent(t.ring()) }

// isQuiet reports whether only its silence makes the topic down. What causes a report has its own alert.
func (t *topic) isQuiet() bool { return !t.audience.source.Load().isDown() && t.isSilent(t.ring()) }

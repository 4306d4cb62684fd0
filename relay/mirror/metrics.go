package mirror

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type metrics struct {
	copies, failures, refused, queries prometheus.Counter
	skips                              prometheus.Counter
	disconnected, behind, lag          prometheus.Gauge
}

func (m *Mirror) registerMetrics() {
	register := promauto.With(m.config.Metrics)
	counter := func(name, help string) prometheus.Counter {
		return register.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	m.metrics = metrics{
		copies:   counter("freshet_mirror_copies_total", "Whole topics copied from an upstream."),
		failures: counter("freshet_mirror_pull_failures_total", "Upstream streams that broke or were refused."),
		refused:  counter("freshet_mirror_pulls_refused_total", "Topics not pulled because of mirror.max_pulls or a client's share."),
		queries:  counter("freshet_mirror_route_queries_total", "Ids that an upstream was asked to resolve."),
		skips:    counter("freshet_mirror_skips_total", "Times that a topic fell too far behind, and went on from a copy. Its viewers got a gap."),
		behind: register.NewGauge(prometheus.GaugeOpts{
			Name: "freshet_mirror_behind_topics", Help: "Topics whose pulses are so late that their viewers are marked.",
		}),
		lag: register.NewGauge(prometheus.GaugeOpts{
			Name: "freshet_mirror_behind_seconds", Help: "How far the latest of those topics is behind; 0 if there is none.",
		}),
		disconnected: register.NewGauge(prometheus.GaugeOpts{
			Name: "freshet_mirror_disconnected_topics", Help: "Topics that have had no upstream stream for ten seconds.",
		}),
	}
	register.NewGaugeFunc(prometheus.GaugeOpts{Name: "freshet_mirror_pulls", Help: "Topics that are replicated."},
		func() float64 { return float64(m.pulls.Taken()) })
	register.NewGaugeFunc(prometheus.GaugeOpts{Name: "freshet_mirror_up", Help: "1 if an upstream responds, and has not refused mirror.token."},
		func() float64 {
			if l := m.link.Load(); l.err != nil || l.tokenRefused || m.token.Load().rejected.Load() {
				return 0
			}
			return 1
		})
}

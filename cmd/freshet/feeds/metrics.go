package feeds

import "github.com/prometheus/client_golang/prometheus"

// metrics counts what this relay pulls.
type metrics struct {
	pulled       prometheus.Gauge
	topics       prometheus.Gauge
	takeovers    prometheus.Counter
	unconfigured prometheus.Gauge
	unreadable   *prometheus.GaugeVec
}

func newMetrics(r prometheus.Registerer) *metrics {
	m := &metrics{
		pulled: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "freshet_feeds_pulled", Help: "Feeds of one topic or a prefix that this relay reads. In a cluster each is read by one relay.",
		}),
		topics: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "freshet_feed_topics_pulled", Help: "Topics of templates that this relay reads. In a cluster a topic is read by its owner.",
		}),
		takeovers: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "freshet_feed_takeovers_total", Help: "Feeds that this relay has continued where another relay of the cluster had stopped.",
		}),
		unconfigured: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "freshet_feeds_unconfigured", Help: "Feeds that nobody pulls: this relay is in charge, and only others have them in their configuration.",
		}),
		unreadable: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "freshet_feed_unreadable", Help: "1 for a feed that has moved to another relay because this one could not read it.",
		}, []string{"feed"}),
	}
	if r != nil {
		r.MustRegister(m.pulled, m.topics, m.takeovers, m.unconfigured, m.unreadable)
	}
	return m
}

package feeds

import (
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"freshet/origin"
)

// lags exports how late and how quiet each feed is that this relay pulls, and the outages that are only that.
type lags struct{ feeds *Feeds }

var (
	lagDesc = prometheus.NewDesc("freshet_feed_lag_seconds",
		"How long the oldest uncommitted message of a feed that this relay reads has waited, or how long the feed has been without a connection. "+
			"For a template: the longest wait among its connected topics here.",
		[]string{"feed"}, nil)
	eventDelayDesc = prometheus.NewDesc("freshet_feed_event_delay_seconds",
		"The least time from an item's event_time to its commit, among a feed's items of the last ten seconds. In a pause it keeps its value, and is absent after a minute.",
		[]string{"feed"}, nil)
	eventAgeDesc = prometheus.NewDesc("freshet_feed_event_age_seconds",
		"The time since the last event of a feed that this relay reads, or since it reads the feed. For a template: of any of its topics here.",
		[]string{"feed"}, nil)
	silentOutagesDesc = prometheus.NewDesc("freshet_feed_silent_outages",
		"Those of freshet_feed_outages whose origin responds, but has sent no event for event_timeout.", nil, nil)
	lateOutagesDesc = prometheus.NewDesc("freshet_feed_late_outages",
		"Those of freshet_feed_outages that are connected, and have fallen more than five seconds behind.", nil, nil)
)

func (l lags) Describe(to chan<- *prometheus.Desc) {
	to <- lagDesc
	to <- eventDelayDesc
	to <- eventAgeDesc
	to <- silentOutagesDesc
	to <- lateOutagesDesc
}

func (l lags) Collect(to chan<- prometheus.Metric) {
	gauge := func(desc *prometheus.Desc, value float64, labels ...string) {
		to <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, labels...)
	}
	gauge(silentOutagesDesc, l.feeds.outages.count(causeSilence))
	gauge(lateOutagesDesc, l.feeds.outages.count(causeLag))
	sources := map[string]*origin.Source{} // by name, which a feed shares with its replacement during a reload
	for _, source := range slices.AppendSeq(l.feeds.steadySources(), maps.Keys(l.feeds.templates.pulled())) {
		sources[source.Name] = source
	}
	for name, source := range sources {
		gauge(lagDesc, source.Lag().Seconds(), name)
		gauge(eventAgeDesc, source.EventAge().Seconds(), name)
		if delay, ok := source.EventDelay(); ok {
			gauge(eventDelayDesc, delay.Seconds(), name)
		}
	}
}

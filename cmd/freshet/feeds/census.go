package feeds

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"freshet/origin"
)

// A Census describes a feed that a relay pulls.
type Census struct {
	Feed   string  `json:"feed"`
	Lag    float64 `json:"lag"`              // for how many seconds the relay has been behind the origin; 0 for templates
	Topics int     `json:"topics,omitempty"` // how many topics of a template are pulled now
	Status string  `json:"status,omitempty"` // up, connecting or down; of a template, that of its worst topic
}

// Census lists the feeds that this relay pulls now, by name.
func (f *Feeds) Census() []Census {
	list := []Census{}
	f.mu.Lock()
	for log, feed := range f.steady {
		if source := feed.pulled.Load(); source != nil {
			list = append(list, Census{Feed: strings.TrimPrefix(log, feedLog), Lag: source.Lag().Seconds()})
		}
	}
	f.mu.Unlock()
	for source, topics := range f.demand.pulled() {
		list = append(list, Census{Feed: source.Name, Topics: topics})
	}
	troubled := f.outages.statuses()
	for i := range list {
		list[i].Status = cmp.Or(troubled[list[i].Feed], "up")
	}
	slices.SortFunc(list, func(a, b Census) int { return cmp.Compare(a.Feed, b.Feed) })
	return list
}

// statuses returns the Census.Status of each feed that is not up, by name.
func (o *outages) statuses() map[string]string {
	o.mu.Lock()
	defer o.mu.Unlock()
	status := map[string]string{}
	for s, since := range o.pulled {
		switch {
		case since.IsZero():
		case time.Since(since) >= outageDelay:
			status[s.Feed] = "down"
		case status[s.Feed] == "":
			status[s.Feed] = "connecting"
		}
	}
	return status
}

// pulled returns how many topics are pulled from each source.
func (d *demand) pulled() map[*origin.Source]int {
	d.mu.Lock()
	defer d.mu.Unlock()
	count := map[*origin.Source]int{}
	for _, t := range d.topics {
		if t.pulled() {
			count[t.newest.source]++
		}
	}
	return count
}

// lags exports the lag of each feed that this relay pulls.
type lags struct{ feeds *Feeds }

var lagDesc = prometheus.NewDesc("freshet_feed_lag_seconds",
	"For how long a feed that this relay pulls has been behind its origin: without a connection, or busy with what came. 0: it waits for the next event.",
	[]string{"feed"}, nil)

func (l lags) Describe(to chan<- *prometheus.Desc) { to <- lagDesc }

func (l lags) Collect(to chan<- prometheus.Metric) {
	for _, c := range l.feeds.Census() {
		if c.Topics == 0 {
			to <- prometheus.MustNewConstMetric(lagDesc, prometheus.GaugeValue, c.Lag, c.Feed)
		}
	}
}

package cluster

import (
	"context"
	"log/slog"
	"maps"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"freshet/cluster/agree"
	"freshet/cluster/internal/link"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

const (
	// countBehindEvery spaces the visits of all topics while something is late.
	countBehindEvery = time.Second
	// caughtUpAfter is longer than the time for which a relay that keeps skipping is current.
	caughtUpAfter = 15 * time.Second
	rememberSkips = time.Minute
	// skipNotice names the agree.Notice for a topic whose events this relay skips.
	skipNotice = "skip"
)

// lagWatch tells the operator when this relay gets topics too late, or skips their events.
type lagWatch struct {
	log    *slog.Logger
	behind prometheus.Gauge
	lag    prometheus.Gauge
	skips  prometheus.Counter

	isActive atomic.Bool // the protocol has a report to make or to withdraw

	// Guarded by Node.relayMu.
	counted    time.Time
	wasBehind  bool      // at the last count
	lastBehind time.Time // zero: it was logged that the relay has caught up
	skipsLog   logLimit
	skipped    map[string]time.Time // by topic, for about rememberSkips
}

func newLagWatch(log *slog.Logger, r prometheus.Registerer) *lagWatch {
	register := promauto.With(r)
	return &lagWatch{
		log:     log,
		skipped: map[string]time.Time{},
		behind: register.NewGauge(prometheus.GaugeOpts{
			Name: "freshet_cluster_behind_topics",
			Help: "Topics whose events reach this relay over three seconds late, so that their viewers are marked.",
		}),
		lag: register.NewGauge(prometheus.GaugeOpts{
			Name: "freshet_cluster_behind_seconds", Help: "How late the latest of those topics is; 0 if there is none.",
		}),
		skips: register.NewCounter(prometheus.CounterOpts{
			Name: "freshet_cluster_skips_total",
			Help: "Times that this edge could not keep up with a topic, and went on from its state. Its viewers got a gap.",
		}),
	}
}

// watchLag has the protocol report what is late, and warns of distant owners. It wakes together with the links' pings.
func (n *Node) watchLag(ctx context.Context) error {
	timer := time.NewTimer(link.UntilPing())
	defer timer.Stop()
	var roles roleWarnings
	for ticks := 1; ; ticks++ {
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C:
		}
		queued, isLate := link.ReviewQueues(n.links.current(), (*lockedLogs)(n))
		if n.lag.isActive.Swap(false) || isLate {
			n.post(func() {
				isReporting := n.relay.ReportLag(n.now, queued)
				if n.lag.count(n.now, n.relay) || isReporting {
					n.lag.isActive.Store(true)
				}
			})
		}
		if ticks%(3*link.EchoEvery) == 0 {
			roles.check(n)
		}
		timer.Reset(link.UntilPing())
	}
}

// lockedLogs answers the links from the protocol. As a type of its own, it adds no method to Node's API.
type lockedLogs Node

func (n *lockedLogs) MaySkip(topic string, first uint64) bool {
	n.relayMu.Lock()
	defer n.relayMu.Unlock()
	return n.running && n.relay.MaySkip(topic, first)
}

func (n *lockedLogs) MayYield(topic string, first uint64) bool {
	n.relayMu.Lock()
	defer n.relayMu.Unlock()
	return n.running && n.relay.MayYield(topic, first)
}

func (n *lockedLogs) Reread(topic string, first uint64, last ringbuf.Position) (agree.Entries, bool) {
	n.relayMu.Lock()
	defer n.relayMu.Unlock()
	if !n.running {
		return agree.Entries{}, false
	}
	return n.relay.Reread(topic, first, last)
}

// count updates the metrics and the log, and reports whether it must be called again.
func (w *lagWatch) count(now time.Time, r *agree.Relay) bool {
	if now.Sub(w.counted).Abs() < countBehindEvery {
		return true
	}
	w.counted = now
	maps.DeleteFunc(w.skipped, func(_ string, at time.Time) bool { return now.Sub(at) > rememberSkips })
	topics, worst, lag := r.Behind()
	w.behind.Set(float64(topics))
	w.lag.Set(lag.Seconds())
	staysBehind := topics > 0 && w.wasBehind // a process that was stopped is behind for a moment
	w.wasBehind = topics > 0
	switch {
	case staysBehind:
		if w.lastBehind.IsZero() {
			w.log.Warn("topics are behind: the path from their owners is too slow",
				"topics", topics, "topic", sse.TopicOfLog(worst), "lag", lag.Round(100*time.Millisecond))
		}
		w.lastBehind = now
	case !w.lastBehind.IsZero() && now.Sub(w.lastBehind) >= caughtUpAfter:
		w.lastBehind = time.Time{}
		w.log.Info("topics have caught up")
	}
	return w.wasBehind || !w.lastBehind.IsZero() || len(w.skipped) > 0
}

// lastSkip returns when a topic has lately skipped events; zero: it has not. w can be nil.
func (w *lagWatch) lastSkip(topic string) time.Time {
	if w == nil {
		return time.Time{}
	}
	return w.skipped[topic]
}

func (w *lagWatch) noteSkip(now time.Time, n agree.Notice) {
	w.skips.Inc()
	w.skipped[n.Topic] = now
	w.isActive.Store(true)
	if w.skipsLog.allow(now, skipNotice) {
		w.log.Warn("skipped events of a topic: the path from its owner is too slow",
			"topic", sse.TopicOfLog(n.Topic), "from", n.Detail)
	}
}

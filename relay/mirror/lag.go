package mirror

import (
	"sync/atomic"
	"time"

	"freshet/ringbuf"
)

const (
	// pulseGrace is how long after its interval viewers take a pulse for proof.
	pulseGrace = 2 * time.Second
	// caughtUpAfter is longer than the time for which a mirror that keeps skipping is current.
	caughtUpAfter = 15 * time.Second
)

// lagLog tells the operator when topics are behind, or skip events.
type lagLog struct {
	lastBehind time.Time    // owned by sweep; zero = it was logged that the mirror has caught up
	skippedIn  atomic.Int64 // the minute of the last warning
}

// currency is what the upstream's pulses have said about a replica.
type currency struct {
	at       time.Time // the replica had all that the cluster had then; zero = there are no pulses
	interval time.Duration
}

// lag returns how far a replica is behind, if its viewers are marked for that; else 0. A slow path also
// breaks streams, so it need not have one. The replica is locked.
func (r *replica) lag(now time.Time) time.Duration {
	unproven, allowed := now.Sub(r.current.at), r.current.interval+pulseGrace
	if r.ended || r.current.at.IsZero() || unproven <= allowed {
		return 0
	}
	// A busy topic can go without a pulse for good, while it has all up to its newest event.
	return max(allowed, min(unproven, now.Sub(r.ring.LastEvent())))
}

// behindTopics sums up one sweep.
type behindTopics struct {
	count int
	worst string
	lag   time.Duration
}

func (b *behindTopics) add(topic string, lag time.Duration) {
	if lag > 0 {
		b.count++
	}
	if lag > b.lag {
		b.worst, b.lag = topic, lag
	}
}

func (m *Mirror) reportBehind(now time.Time, b behindTopics) {
	m.metrics.behind.Set(float64(b.count))
	m.metrics.lag.Set(b.lag.Seconds())
	switch last := &m.lagLog.lastBehind; {
	case b.count > 0:
		if last.IsZero() {
			m.config.Log.Warn("topics are behind: the path from the upstream is too slow or broken, or the upstream is behind",
				"topics", b.count, "topic", b.worst, "lag", b.lag.Round(100*time.Millisecond))
		}
		*last = now
	case !last.IsZero() && now.Sub(*last) >= caughtUpAfter:
		*last = time.Time{}
		m.config.Log.Info("topics have caught up")
	}
}

// noteSkip counts a copy that leaves a hole after the replica's log. The replica is locked.
func (r *replica) noteSkip(next *ringbuf.Ring) {
	head, m := r.ring.Head().Seq, r.mirror
	if head == 0 || next.Oldest().Seq() <= head {
		return
	}
	r.skipped = time.Now()
	m.metrics.skips.Inc()
	if minute := time.Now().Unix() / 60; m.lagLog.skippedIn.Swap(minute) != minute {
		m.config.Log.Warn("skipped events of a topic: the path from the upstream is too slow",
			"topic", r.name, "events", next.Oldest().Seq()-head)
	}
}

package topic

import (
	"math/rand/v2"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	dto "github.com/prometheus/client_model/go"
)

// A leftReason is why a stream ended. It is the value of a label, so it must not depend on topics or clients.
type leftReason string

const (
	leftGone       leftReason = "gone"       // the client has closed it
	leftStalled    leftReason = "stalled"    // the client did not read for too long
	leftEnded      leftReason = "ended"      // the topic has ended
	leftDrained    leftReason = "drained"    // the relay drains
	leftRebalanced leftReason = "rebalanced" // the client was sent to relays with fewer streams
	leftLogin      leftReason = "login"      // its login ended
	leftStopped    leftReason = "stopped"    // the relay stopped before the client was sent away
	leftSegment    leftReason = "segment"    // it was a segment, and is complete
	leftTorn       leftReason = "torn"       // a large event was evicted before all of it was sent
)

var leftBy = [...]leftReason{EndingTopic: leftEnded, EndingDrain: leftDrained, EndingRebalance: leftRebalanced, EndingLogin: leftLogin, EndingLoss: leftTorn, endingSegment: leftSegment}

type metrics struct {
	events, eventBytes prometheus.Counter
	lefts, gaps        *prometheus.CounterVec
	readings           *prometheus.CounterVec
	snapshots          *prometheus.CounterVec
	trims              atomic.Uint64 // times that a topic lost events because of Config.Memory
	gzipSubscribers    atomic.Int64
	delay              prometheus.Histogram

	delivered [loopCounters]delivered
}

// loopCounters is how many event loops have counters of their own. More loops share them.
const loopCounters = 32

// delivered is what one loop has delivered. The padding keeps the counters of two loops out of one cache line.
type delivered struct {
	events atomic.Uint64
	bytes  atomic.Uint64
	shared atomic.Uint64 // events on compressed streams that were sent in the form for all
	stored atomic.Uint64 // and as they are
	saved  atomic.Uint64 // bytes, by deltas
	_      [88]byte
}

func (m *metrics) left(why leftReason) { m.lefts.WithLabelValues(string(why)).Inc() }
func (m *metrics) gap(why gapReason)   { m.gaps.WithLabelValues(string(why)).Inc() }

// sum adds up a counter of all loops.
func (m *metrics) sum(counter func(*delivered) *atomic.Uint64) (n uint64) {
	for i := range m.delivered {
		n += counter(&m.delivered[i]).Load()
	}
	return n
}

func newMetrics(s *Set) *metrics {
	m := &metrics{}
	register := promauto.With(s.config.Metrics)
	counter := func(name, help string, value func() uint64) {
		register.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, func() float64 { return float64(value()) })
	}
	gauge := func(name, help string, value func() int64) {
		register.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) })
	}

	m.events = register.NewCounter(prometheus.CounterOpts{Name: "freshet_relay_events_total", Help: "Events committed to this relay's topics."})
	m.eventBytes = register.NewCounter(prometheus.CounterOpts{Name: "freshet_relay_event_bytes_total", Help: "Bytes of the events committed, as they are sent."})
	m.lefts = register.NewCounterVec(prometheus.CounterOpts{Name: "freshet_relay_streams_ended_total", Help: "Streams that ended, by cause."}, []string{"cause"})
	for _, why := range []leftReason{leftGone, leftStalled, leftEnded, leftDrained, leftRebalanced, leftLogin, leftStopped, leftSegment, leftTorn} {
		m.lefts.WithLabelValues(string(why)) // at zero
	}
	m.gaps = register.NewCounterVec(prometheus.CounterOpts{Name: "freshet_relay_gaps_total", Help: "Gaps: those that one subscriber got, and those of an origin, counted once for the topic."}, []string{"reason"})
	for _, why := range []gapReason{gapUnknown, gapEvicted, gapLapped, gapOrigin, gapSkipped} {
		m.gaps.WithLabelValues(string(why))
	}
	m.readings = register.NewCounterVec(prometheus.CounterOpts{Name: "freshet_relay_archive_reads_total", Help: "Times the origin of a topic was read again for events that the relay has not kept, by result."}, []string{"result"})
	for _, result := range []string{"done", "failed", "refused"} {
		m.readings.WithLabelValues(result)
	}
	m.snapshots = register.NewCounterVec(prometheus.CounterOpts{Name: "freshet_relay_gzip_snapshots_total", Help: "Snapshots compressed, each once for all who join at about the same time, by result."}, []string{"result"})
	for _, result := range []string{"done", "failed"} {
		m.snapshots.WithLabelValues(result)
	}
	m.delay = register.NewHistogram(prometheus.HistogramOpts{
		Name:    "freshet_relay_delivery_delay_seconds",
		Help:    "From an event's commit, by its owner's clock, until it is handed to a subscriber's connection; a random sample of the deliveries, replays left out.",
		Buckets: []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10},
	})
	counter("freshet_relay_history_trims_total", "Times a topic lost events because limits.memory was reached.", s.Trims)
	counter("freshet_relay_deliveries_total", "Events handed to subscribers' connections.", func() uint64 { n, _ := s.Delivered(); return n })
	counter("freshet_relay_delivered_bytes_total", "Bytes of streams handed to subscribers' connections.", func() uint64 { _, n := s.Delivered(); return n })
	gauge("freshet_relay_topics", "Topics known.", func() int64 { return int64(s.Len()) })
	gauge("freshet_relay_memory_bytes", "Memory of the topics' events, bounded by limits.memory.", func() int64 { return int64(s.usage().Bytes) })
	gauge("freshet_relay_archive_bytes", "Memory of the events that were read again, bounded by an eighth of limits.memory.", s.archives.size)
	gauge("freshet_relay_held_bytes", "Memory of unsent parts of events, copied because the connection was full.", s.copies.taken.Load)
	gauge("freshet_relay_delta_memory_bytes", "Memory of deltas and their bases, bounded by a quarter of limits.memory.", s.deltas.taken.Load)
	counter("freshet_relay_delta_saved_bytes_total", "Bytes that deliveries saved by being deltas.", func() uint64 {
		return m.sum(func(d *delivered) *atomic.Uint64 { return &d.saved })
	})

	gzip := s.config.Deflater.Stats
	gauge("freshet_relay_gzip_subscribers", "Open SSE streams with gzip. WebSockets are not counted.", m.gzipSubscribers.Load)
	gauge("freshet_relay_gzip_memory_bytes", "Memory of events and snapshots in compressed form, bounded by compress.memory.", func() int64 { return int64(gzip().Held) })
	counter("freshet_relay_gzip_events_total", "Events compressed for SSE or WebSockets, once for all who share the result.", func() uint64 { return uint64(gzip().Events) })
	counter("freshet_relay_gzip_text_bytes_total", "Bytes of the events compressed, before.", func() uint64 { return uint64(gzip().Text) })
	counter("freshet_relay_gzip_bytes_total", "Bytes of the events compressed, after.", func() uint64 { return uint64(gzip().Bytes) })
	counter("freshet_relay_gzip_refused_total", "Events, or WebSocket deliveries, not compressed because of compress.memory.", func() uint64 { return uint64(gzip().Refused) })
	counter("freshet_relay_gzip_hurried_total", "Events, or WebSocket deliveries, not compressed because that would have delayed subscribers.", func() uint64 { return uint64(gzip().Hurried) })
	for form, counter := range map[string]func(*delivered) *atomic.Uint64{
		"shared": func(d *delivered) *atomic.Uint64 { return &d.shared },
		"stored": func(d *delivered) *atomic.Uint64 { return &d.stored },
	} {
		register.NewCounterFunc(prometheus.CounterOpts{
			Name:        "freshet_relay_gzip_deliveries_total",
			Help:        "Events handed to SSE streams with gzip: in the form shared by all, or stored as they are.",
			ConstLabels: prometheus.Labels{"form": form},
		}, func() float64 { return float64(m.sum(counter)) })
	}
	return m
}

// Delivered returns how many events and bytes were given to engines.
func (s *Set) Delivered() (events, bytes uint64) {
	m := s.metrics
	return m.sum(func(d *delivered) *atomic.Uint64 { return &d.events }), m.sum(func(d *delivered) *atomic.Uint64 { return &d.bytes })
}

const (
	// samplesPerEvent is about how many deliveries are timed of an event that all subscribers get.
	samplesPerEvent = 16
	// sparsestSample keeps some samples where most subscribers are idle: one delivery in so many.
	sparsestSample = 64
)

// drawsSample reports whether to time a delivery of so many events. Each event has the same chance.
// Sampling by the clock would favor slow readers, who alone have deliveries between two batches.
func (s *Set) drawsSample(events int) bool {
	subscribers := s.moves.movers.Load() + s.moves.others.Load()
	oneIn := min(subscribers/samplesPerEvent, sparsestSample)
	return oneIn <= int64(events) || rand.Int64N(oneIn) < int64(events)
}

// Delays returns how many deliveries were timed, and the seconds that they took together, from the commit of the event.
func (s *Set) Delays() (timed uint64, seconds float64) {
	var m dto.Metric
	if s.metrics.delay.Write(&m) != nil {
		return 0, 0
	}
	return m.Histogram.GetSampleCount(), m.Histogram.GetSampleSum()
}

// Trims returns how often a topic lost events because Config.Memory was reached.
func (s *Set) Trims() uint64 { return s.usage().Evictions }

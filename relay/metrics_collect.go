package relay

import (
	"strconv"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// limitHits counts how often each limit was reached. The engines and the topics count the limits that they enforce.
type limitHits struct {
	// static after construction
	relay *Relay
	own   map[limit]*atomic.Uint64
}

func newLimitHits(r *Relay) limitHits {
	h := limitHits{r, make(map[limit]*atomic.Uint64)}
	for _, l := range []limit{limitConnections, limitHandshakes, limitSubscribers, limitTopics, limitEventBytes, limitHeaderBytes,
		limitPublishes, limitPublishKeys, limitAddressShare, limitLogins, limitMemory} {
		h.own[l] = new(atomic.Uint64)
	}
	return h
}

func (h limitHits) add(l limit) { h.own[l].Add(1) }

// refusals returns how often each limit made the relay refuse a client.
func (h limitHits) refusals() map[limit]uint64 {
	sums := make(map[limit]uint64, len(h.own)+1)
	for l, n := range h.own {
		sums[l] = n.Load()
	}
	for _, e := range h.relay.engines {
		refused := e.Refused()
		sums[limitConnections] += refused.Connections
		sums[limitHandshakes] += refused.Handshakes
		sums[limitAddressShare] += refused.Address
	}
	return sums
}

// counts returns refusals, and adds the times that topics lost events to limits.memory.
func (h limitHits) counts() map[limit]uint64 {
	sums := h.refusals()
	sums[limitMemory] += h.relay.topics.Trims()
	return sums
}

// topicRanks exports the subscribers of the largest topics, by rank. Names of topics are no labels: strangers choose
// them, and their number grows without a limit.
type topicRanks struct{ relay *Relay }

const mostRanks = 10

var topicRanksDesc = prometheus.NewDesc("freshet_relay_topic_subscribers", "Streams of the topics with the most of them; rank 1 has the most.", []string{"rank"}, nil)

func (t topicRanks) Describe(to chan<- *prometheus.Desc) { to <- topicRanksDesc }

func (t topicRanks) Collect(to chan<- prometheus.Metric) {
	var ranks [mostRanks]int
	for i, topic := range t.relay.topics.Busiest(mostRanks) {
		ranks[i] = topic.Subscribers
	}
	for i, subscribers := range ranks {
		to <- prometheus.MustNewConstMetric(topicRanksDesc, prometheus.GaugeValue, float64(subscribers), strconv.Itoa(i+1))
	}
}

var limitHitsDesc = prometheus.NewDesc("freshet_relay_limit_hits_total", "Times a limit was met.", []string{"limit"}, nil)

func (h limitHits) Describe(to chan<- *prometheus.Desc) { to <- limitHitsDesc }

func (h limitHits) Collect(to chan<- prometheus.Metric) {
	for l, n := range h.counts() {
		to <- prometheus.MustNewConstMetric(limitHitsDesc, prometheus.CounterValue, float64(n), string(l))
	}
}

package cluster

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// standing is a label: this relay's part in a topic.
type standing string

const (
	held           standing = "held" // in any part
	owned          standing = "owned"
	standsBy       standing = "standby"
	ownedAlone     standing = "alone"           // owned, and no other relay may own it
	withoutStandby standing = "without_standby" // owned, others may own it, and none has its copy yet
	withoutOwner   standing = "without_owner"   // not owned, and the owner is gone or not found yet
)

// topicMetrics counts topics whenever metrics are read.
type topicMetrics struct {
	node    *Node
	desc    *prometheus.Desc
	backlog *prometheus.Desc
}

func newTopicMetrics(n *Node) *topicMetrics {
	return &topicMetrics{n, prometheus.NewDesc("freshet_cluster_topics", "Topics by this relay's part in them. "+
		"held: in any part; owned: it orders their events; standby: it has the copy that takes over. "+
		"Of those owned, alone: no other relay in view may own them, so there is no copy; "+
		"without_standby: other relays may, but none has a copy yet. Of the others, without_owner: the owner is gone, or not found yet. "+
		"These last three do not count topics without events.", []string{"standing"}, nil),
		prometheus.NewDesc("freshet_cluster_backlog_topics", "Topics that wait here for their turn to get an owner or a standby, or to move, "+
			"after a relay has come or gone. A topic that is in use does not wait for a repair.", nil, nil)}
}

func (s *topicMetrics) Describe(descs chan<- *prometheus.Desc) {
	descs <- s.desc
	descs <- s.backlog
}

func (s *topicMetrics) Collect(metrics chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	c, err := s.node.countTopics(ctx)
	if err != nil {
		return // the node has stopped, or is too busy
	}
	for is, n := range map[standing]int{held: c.Topics, owned: c.Owned, standsBy: c.Standby, ownedAlone: c.Alone, withoutStandby: c.Unsafe, withoutOwner: c.Lost} {
		metrics <- prometheus.MustNewConstMetric(s.desc, prometheus.GaugeValue, float64(n), string(is))
	}
	metrics <- prometheus.MustNewConstMetric(s.backlog, prometheus.GaugeValue, float64(c.Backlog))
}

// newSettingsMetric counts the relays that have other settings.
func newSettingsMetric(n *Node) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "freshet_cluster_other_settings",
		Help: "Relays in view whose settings differ from this one's, but should be the same: topics, feeds, views, publish, access, cors, limits.event_bytes.",
	}, func() float64 { return float64(len(n.members.othersThat(n.members.hasOtherSettings))) })
}

// newFeedSettingsMetric counts the relays that have other feeds or views.
func newFeedSettingsMetric(n *Node) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "freshet_cluster_other_feeds",
		Help: "Relays in view whose feeds or views differ from this one's, so that a failover changes values.",
	}, func() float64 { return float64(len(n.members.othersThat(n.members.hasOtherFeeds))) })
}

// newMajorityMetric says whether the relay marks its topics because it has lost most others.
func newMajorityMetric(n *Node) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "freshet_cluster_majority_lost",
		Help: "1 while this relay has lost more than half of the relays that may own topics. A graceful shutdown is no loss.",
	}, func() float64 {
		n.relayMu.Lock()
		defer n.relayMu.Unlock()
		if n.relay.HasLostMajority() {
			return 1
		}
		return 0
	})
}

// newLinkCertificateMetric says whether the next handshake can use the files of cluster.tls.
func newLinkCertificateMetric(id *linkIdentity) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "freshet_cluster_certificate_last_reload_successful",
		Help: "0 while the files of cluster.tls cannot be loaded, so that links use the certificate from the relay's start; otherwise 1.",
	}, func() float64 {
		if _, err := id.renew(); err != nil {
			return 0
		}
		return 1
	})
}

// linkMetrics counts links and their bytes whenever metrics are read. The peer is a label, since relays are few. Its series end an hour
// after it has gone.
type linkMetrics struct {
	links                        *Links
	count, pending, reconnects   *prometheus.Desc
	ahead, connections           *prometheus.Desc
	congestion                   *prometheus.Desc
	received, sent, uncompressed *prometheus.Desc
}

func newLinkMetrics(ls *Links) *linkMetrics {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("freshet_cluster_"+name, help, labels, nil)
	}
	return &linkMetrics{
		links:        ls,
		count:        desc("links", "Links to other relays now."),
		pending:      desc("link_pending_bytes", "Bytes that wait to be sent to another relay.", "peer"),
		reconnects:   desc("link_reconnects_total", "Links to another relay that were opened after an earlier one had ended.", "peer"),
		ahead:        desc("clock_ahead_seconds", "Another relay's clock minus this one's, if messages take equally long both ways.", "peer"),
		congestion:   desc("link_congestion_control", "1 for the TCP algorithm with which this relay sends to another.", "peer", "algorithm"),
		connections:  desc("connections_total", "Connections that the links listener has accepted, for links and for questions."),
		received:     desc("link_received_bytes_total", "Bytes received on links, below TLS and HTTP/2 framing."),
		sent:         desc("link_sent_bytes_total", "Bytes sent on links, below TLS and HTTP/2 framing."),
		uncompressed: desc("link_sent_text_bytes_total", "Bytes sent on links before they were compressed."),
	}
}

func (m *linkMetrics) Describe(descs chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.count, m.pending, m.ahead, m.congestion, m.connections, m.reconnects, m.received, m.sent, m.uncompressed} {
		descs <- d
	}
}

func (m *linkMetrics) Collect(metrics chan<- prometheus.Metric) {
	peers := m.links.peerStates()
	count := 0
	for _, p := range peers {
		if p.linked {
			count++
			metrics <- prometheus.MustNewConstMetric(m.ahead, prometheus.GaugeValue, p.ahead.Seconds(), p.name)
		}
		if p.congestion != "" {
			metrics <- prometheus.MustNewConstMetric(m.congestion, prometheus.GaugeValue, 1, p.name, p.congestion)
		}
		metrics <- prometheus.MustNewConstMetric(m.pending, prometheus.GaugeValue, float64(p.pending), p.name)
		metrics <- prometheus.MustNewConstMetric(m.reconnects, prometheus.CounterValue, float64(max(p.links, 1)-1), p.name)
	}
	total := m.links.shared.Traffic()
	for _, v := range []struct {
		desc *prometheus.Desc
		kind prometheus.ValueType
		n    uint64
	}{
		{m.count, prometheus.GaugeValue, uint64(count)},
		{m.connections, prometheus.CounterValue, m.links.accepted.Load()},
		{m.received, prometheus.CounterValue, total.Received},
		{m.sent, prometheus.CounterValue, total.Sent},
		{m.uncompressed, prometheus.CounterValue, total.SentText},
	} {
		metrics <- prometheus.MustNewConstMetric(v.desc, v.kind, float64(v.n))
	}
}

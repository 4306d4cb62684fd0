package h3

import (
	"github.com/prometheus/client_golang/prometheus"

	"freshet/relay/push"
)

// Refused counts what push.Engine asks for.
func (s *Server) Refused() push.Refused {
	stats := s.Stats()
	return push.Refused{Connections: stats.RefusedFull, Handshakes: stats.RefusedHandshakes, Address: stats.RefusedAddress}
}

// Describe makes Server a prometheus.Collector.
func (s *Server) Describe(to chan<- *prometheus.Desc) { prometheus.DescribeByCollect(s, to) }

// Collect sends the server's metrics.
func (s *Server) Collect(to chan<- prometheus.Metric) {
	stats := s.Stats()
	gauge := func(name, help string, n int64) { push.SendMetric(to, prometheus.GaugeValue, name, help, float64(n)) }
	counter := func(name, help string, n uint64) {
		push.SendMetric(to, prometheus.CounterValue, name, help, float64(n))
	}
	gauge("freshet_relay_http3_connections", "HTTP/3 connections open now.", int64(stats.Connections))
	gauge("freshet_relay_http3_connections_silent", "HTTP/3 connections whose clients have not been heard of lately, and are not sent events.", stats.Silent)
	gauge("freshet_relay_http3_subscribers", "Subscribers over HTTP/3.", stats.Streams)
	gauge("freshet_relay_http3_subscribers_behind", "Subscribers over HTTP/3 that wait for the network.", stats.Detached)
	counter("freshet_relay_http3_connections_total", "HTTP/3 connections that were opened.", stats.Opened)
	counter("freshet_relay_http3_capped_total", "HTTP/3 connections refused for lack of memory, whose browsers use TCP.", s.stats.refused[refusedCap].Load())
	counter("freshet_relay_http3_retries_total", "Peers that had to prove their address before a handshake.", stats.Retries)
	counter("freshet_relay_http3_too_early_total", "Requests that came too early in a handshake to be safe, answered 425.", stats.Early)
}

//go:build linux

package bench

import (
	"fmt"
	"io"
	"text/tabwriter"
	"time"
)

// A Result has the results of a run. Durations are in microseconds, memory is in bytes.
type Result struct {
	Protocol    string `json:"protocol"`
	TLS         bool   `json:"tls"`
	Connections int    `json:"connections"`
	Streams     int    `json:"streams_per_connection"`
	Subscribers int    `json:"subscribers"`
	Topics      int    `json:"topics"`
	Published   uint64 `json:"published"`
	EventSize   int    `json:"event_bytes"`

	Delivered     uint64  `json:"delivered"`
	Expected      uint64  `json:"expected"`
	Lost          uint64  `json:"lost"`
	Doubled       uint64  `json:"doubled"`
	Gaps          uint64  `json:"gaps"`                      // freshet.gap events
	Foreign       uint64  `json:"foreign"`                   // events that this run did not publish
	Decoded       int     `json:"decoded_streams,omitempty"` // compressed streams that were decompressed and checked
	Broken        int     `json:"broken_connections"`
	DeliveryRate  float64 `json:"deliveries_per_second"`
	BytesReceived uint64  `json:"bytes_received"`

	LatencyP50 float64 `json:"latency_p50_us"`
	LatencyP90 float64 `json:"latency_p90_us"`
	LatencyP99 float64 `json:"latency_p99_us"`
	LatencyMax float64 `json:"latency_max_us"`

	ServerCPU           float64 `json:"server_cpu_us_per_delivery,omitempty"`
	ClientCPU           float64 `json:"client_cpu_us_per_delivery"`
	ServerMemory        int64   `json:"server_memory_bytes,omitempty"` // of the idle streams
	MemoryPerSubscriber float64 `json:"server_memory_per_subscriber_bytes,omitempty"`
	MemoryPerConnection float64 `json:"server_memory_per_connection_bytes,omitempty"`

	HeapPerSubscriber float64 `json:"server_heap_per_subscriber_bytes,omitempty"` // of the idle streams
	HeapOfEvents      int64   `json:"server_heap_of_events_bytes,omitempty"`      // what the events added to the heap
	GzipMemory        int64   `json:"server_gzip_memory_bytes,omitempty"`         // what compress.memory limits
	GzipRefused       uint64  `json:"server_gzip_refused,omitempty"`              // events not compressed because of that limit

	Identity *Form `json:"identity,omitempty"` // with Pair
	Gzip     *Form `json:"gzip,omitempty"`     // with Pair
	Login    *Form `json:"login,omitempty"`    // with Pair and Login

	Beside *Result `json:"beside,omitempty"` // for the subscriber of another topic

	load           Load
	moved          uint64        // streams that the relay ended, and that were opened again
	measured       uint64        // deliveries in the measured phase
	busyConnection float64       // memory of a connection after the last event
	writes         float64       // to the socket of a subscriber, while events were published
	writing        time.Duration // how long that took
}

// result returns the counts since the run began.
func (r *run) result(c counts) *Result {
	r.mu.Lock()
	defer r.mu.Unlock()
	result := &Result{
		Protocol: r.Protocol, TLS: r.url.Scheme == "https", Connections: r.Connections, Streams: r.Streams,
		Subscribers: r.Connections * r.Streams, Topics: r.Topics, EventSize: r.Size,
		Delivered: c.delivered, Expected: r.expected(), Lost: c.lost, Doubled: c.doubled, Gaps: c.gaps, Foreign: c.foreign,
		BytesReceived: c.bytes, Decoded: len(r.kept), Broken: r.broken, moved: c.moved,
		LatencyP50: microseconds(c.latency.quantile(0.50)), LatencyP90: microseconds(c.latency.quantile(0.90)),
		LatencyP99: microseconds(c.latency.quantile(0.99)), LatencyMax: microseconds(c.latency.quantile(1)),
	}
	for _, sent := range r.publisher.sent {
		result.Published += sent
	}
	return result
}

// setMemory sets the memory from three measurements: without subscribers, with idle streams, and after the last event.
func (r *Result) setMemory(empty, idle, after memory) {
	if idle.resident > 0 {
		r.ServerMemory = idle.resident - empty.resident
		r.MemoryPerSubscriber = float64(r.ServerMemory) / float64(r.Subscribers)
		r.MemoryPerConnection = float64(r.ServerMemory) / float64(r.Connections)
		r.busyConnection = float64(after.resident-empty.resident) / float64(r.Connections)
	}
	r.HeapPerSubscriber = float64(idle.heap-empty.heap) / float64(r.Subscribers)
	r.writes, r.writing = float64(after.writes-idle.writes)/float64(r.Subscribers), after.at.Sub(idle.at)
	r.HeapOfEvents = after.heap - idle.heap
	r.GzipMemory, r.GzipRefused = after.gzip, after.refused
}

// verdict returns ErrIncomplete, with the counts, unless every subscriber got every event once and in order.
func (r *Result) verdict() error {
	if r.Delivered == r.Expected && r.Lost+r.Doubled+r.Foreign == 0 && r.Broken == 0 {
		return nil
	}
	return fmt.Errorf("%w: %d of %d delivered, %d lost, %d doubled, %d foreign, %d broken connections", ErrIncomplete,
		r.Delivered, r.Expected, r.Lost, r.Doubled, r.Foreign, r.Broken)
}

// Print writes the result as a table for people.
func (r *Result) Print(w io.Writer) {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	defer table.Flush()
	row := func(name, format string, args ...any) { fmt.Fprintf(table, name+"\t"+format+"\n", args...) }
	secure := "plain"
	if r.TLS {
		secure = "TLS"
	}
	row("subscribers", "%d = %d connections x %d streams, %s, %s", r.Subscribers, r.Connections, r.Streams, r.Protocol, secure)
	row("published", "%d events of %d bytes", r.Published, r.EventSize)
	row("delivered", "%d of %d: %d lost, %d doubled, %d gaps, %d broken connections", r.Delivered, r.Expected, r.Lost, r.Doubled, r.Gaps, r.Broken)
	if r.moved > 0 {
		row("moved", "%d streams were ended by the relay, as when it rebalances, and opened again", r.moved)
	}
	row("rate", "%.0f deliveries/s", r.DeliveryRate)
	if r.Delivered > 0 {
		row("received", "%.0f bytes for an event, %d compressed streams decoded", float64(r.BytesReceived)/float64(r.Delivered), r.Decoded)
	}
	for _, f := range []struct {
		name string
		form *Form
	}{{"identity", r.Identity}, {"gzip", r.Gzip}, {"login", r.Login}} {
		if f.form != nil {
			row(f.name, "%s", f.form)
		}
	}
	row("latency", "p50 %s  p90 %s  p99 %s  max %s", human(r.LatencyP50), human(r.LatencyP90), human(r.LatencyP99), human(r.LatencyMax))
	if r.ServerCPU > 0 {
		row("server CPU", "%.3f us a delivery", r.ServerCPU)
	}
	row("generator CPU", "%.3f us a delivery", r.ClientCPU)
	if r.ServerMemory != 0 {
		row("server memory", "%.2f KiB a subscriber, %.2f KiB a connection", r.MemoryPerSubscriber/1024, r.MemoryPerConnection/1024)
	}
	if r.HeapPerSubscriber != 0 {
		row("server heap", "%.0f bytes a subscriber, %d bytes of events", r.HeapPerSubscriber, r.HeapOfEvents)
	}
}

func microseconds(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }

func human(us float64) string {
	return time.Duration(us * float64(time.Microsecond)).Round(10 * time.Microsecond).String()
}

//go:build linux

package main

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"freshet/cmd/freshet/internal/measure"
)

type scenario struct {
	name string
	run  func(*trial)
	peer string // the contender that runs it beside freshet; empty: none
	setup
}

// A setup is how servers and viewers are arranged.
type setup struct {
	cluster   bool
	roundTrip time.Duration // between relays
	webSocket bool          // else HTTP/2
	browser   bool          // viewers ask for gzip and pulses
	feed      bool          // the relays read a feedOrigin
	history   bool          // a single freshet has a history.dir
	oneThread bool          // and not one for each core
	rsa       bool          // the key is RSA-4096
	settings  []string      // of freshet

	compressor string // of Bun's WebSockets: "shared" or "dedicated"; "" = none
}

var scenarios = append([]scenario{
	{name: "fanout", run: fanout, peer: nchanName},
	{name: "wide", run: wide, peer: nchanName},
	{name: "streams", run: streams, peer: nchanName},
	{name: "post", run: post, peer: nchanName},
	{name: "cluster", run: cluster, peer: nchanName, setup: setup{cluster: true}},
	{name: "open", run: open, peer: nchanName},
	{name: "arrival", run: arrival, peer: nchanName},
	{name: "kickoff", run: kickoff, peer: nchanName},
	{name: "snapshot", run: snapshot, peer: releaseName, setup: snapshotSetup},
	{name: "cdn", run: cdn, setup: cdnSetup},
	{name: "ws-fanout", run: websocketFanout, peer: bunName, setup: setup{webSocket: true}},
	{name: "ws-post", run: websocketPost, peer: bunName, setup: setup{webSocket: true}},
}, slices.Concat(quoteScenarios, overloadScenarios, browserScenarios, rateScenarios(), feedScenarios(), historyScenarios, pulseScenarios)...)

// deliveryCost measures a steady load. It returns the CPU time per delivery, and the deliveries.
func (t *trial) deliveryCost(connections, streams, topics, perSecond int) (float64, []delivery) {
	viewers := connections * streams / topics
	t.watch(connections, streams, topics)
	p := t.warmUp(topics, viewers)
	var got []delivery
	cpu := t.measure(func() { got = t.deliver(t.ctx, p, perSecond, t.events(perSecond), viewers) })
	return cpu / float64(len(got)), got
}

func fanout(t *trial) {
	const perSecond = 20
	n := t.scaled(1000)
	cpu, _ := t.deliveryCost(n, 1, 1, perSecond)
	t.record(metric{label: "CPU per delivery: " + commas(n) + " connections, 20 events/s", unit: "us", maxRatio: 0.6}, cpu)

	const framing = 9 + 5 + 1 + 16 // DATA frame header; TLS record header, type and tag
	size := int(t.audience.received.Load()/max(1, t.audience.delivered.Load())) + framing
	write, err := measure.PlainWrite(t.ctx, n, size, perSecond, t.events(perSecond))
	t.check(err)
	t.record(metric{label: "CPU per plain TCP write of the same size (baseline)", unit: "us", detail: true}, write)
	t.record(metric{label: "That delivery relative to the baseline", unit: "x", detail: true}, cpu/write)
}

func wide(t *trial) {
	n := t.scaled(10_000)
	cpu, got := t.deliveryCost(n, 1, 1, 1)
	t.record(metric{label: "CPU per delivery: " + commas(n) + " connections, 1 event/s", unit: "us", maxRatio: 0.55}, cpu)
	t.record(metric{label: "Time until the last of " + commas(n) + " viewers has an event", unit: "ms"}, lastViewer(got))
	memory, err := t.server.residentMiB()
	t.check(err)
	t.record(metric{label: "Resident memory with " + commas(n) + " connections", unit: "MiB"}, memory)
}

func streams(t *trial) {
	n := t.scaled(10)
	cpu, _ := t.deliveryCost(n, 100, 1, 20)
	t.record(metric{label: "CPU per delivery: " + commas(n) + " connections x 100 streams", unit: "us"}, cpu)
}

func post(t *trial) {
	n := t.scaled(2000)
	cpu, _ := t.deliveryCost(n, 1, n, n)
	label := fmt.Sprintf("CPU per POST and delivery: %s topics, %[1]s events/s", commas(n))
	t.record(metric{label: label, unit: "us", maxRatio: 0.9}, cpu)
}

// open adds streams to established connections, one request at a time on each.
func open(t *trial) {
	const added = 99
	connections := make([]*connection, t.scaled(200))
	t.check(measure.Parallel(len(connections), 32, func(i int) (err error) {
		connections[i], err = t.audience.connect(t.ctx, topicPath(0))
		return err
	}))
	if t.ctx.Err() != nil {
		return
	}
	cpu := t.measure(func() {
		t.check(measure.Parallel(len(connections), 32, func(i int) error {
			for range added {
				if err := connections[i].subscribe(topicPath(0)); err != nil {
					return err
				}
			}
			go connections[i].watch()
			return nil
		}))
	})
	t.warmUp(1, len(connections)*(added+1)) // proves that every stream works
	t.record(metric{label: "CPU per stream opened on an open connection", unit: "us", maxRatio: 1}, cpu/float64(len(connections)*added))
}

func arrival(t *trial) {
	n := t.scaled(3000)
	cpu := t.measure(func() { t.watch(n, 1, 1) })
	t.warmUp(1, n) // proves that every stream works
	t.record(metric{label: "CPU per new viewer: TLS handshake and subscription", unit: "us", maxRatio: 0.7}, cpu/float64(n))
}

// kickoff measures the viewers of one topic while a crowd arrives for the state of another.
func kickoff(t *trial) {
	const perSecond = 10
	watchers, crowd := t.scaled(1000), t.scaled(15_000)
	state := make(chan string, 1)
	state <- postRequest(t.server.plain, "/events/match?key=score", "text/plain", eventData(1, time.Now()))
	close(state)
	t.check(postAll(t.ctx, t.server.plain, state))
	t.watch(watchers, 1, 1)
	p := t.warmUp(1, watchers)
	quiet := p99(t.deliver(t.ctx, p, perSecond, t.events(perSecond), watchers))

	var busy float64
	var arrived crowdResult
	t.measure(func() {
		arriving, done := context.WithCancel(t.ctx)
		deliveries := make(chan []delivery)
		go func() { deliveries <- t.deliver(arriving, p, perSecond, math.MaxInt, watchers) }()
		job := crowdJob{
			Address: t.server.public, Path: fmt.Sprintf(t.server.statePath, "match"),
			Viewers: crowd,
		}
		t.check(callCrowd(t.ctx, job, &arrived))
		done()
		busy = p99(<-deliveries)
	})
	label := fmt.Sprintf("Surge: p99 latency of %s viewers while %s arrive", commas(watchers), commas(crowd))
	t.record(metric{label: label, unit: "ms"}, busy)
	t.record(metric{label: "Surge: their p99 latency beforehand", unit: "ms"}, quiet)
	t.record(metric{label: "Surge: p99 relative to beforehand", unit: "x", maxValue: 3, detail: true}, busy/quiet)
	t.record(metric{label: "Surge: time until all new viewers have the state", unit: "s"}, arrived.Seconds)
	t.record(metric{label: "Surge: connections retried", detail: true}, float64(arrived.Retries))
}

func p99(deliveries []delivery) float64 { return latency(deliveries, 0.99) }

// latency returns a quantile of the latencies, in milliseconds.
func latency(deliveries []delivery, q float64) float64 {
	latencies := make([]float64, len(deliveries))
	for i, d := range deliveries {
		latencies[i] = d.latency.Seconds() * 1000
	}
	return quantile(latencies, q)
}

// lastViewer returns the median over events of the highest latency, in milliseconds.
func lastViewer(deliveries []delivery) float64 {
	highest := map[int64]float64{}
	for _, d := range deliveries {
		highest[d.number] = max(highest[d.number], d.latency.Seconds()*1000)
	}
	return quantile(slices.Collect(maps.Values(highest)), 0.5)
}

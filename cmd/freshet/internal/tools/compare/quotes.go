//go:build linux

package main

import (
	"context"
	"fmt"
	"math"
)

var compressedSockets = []string{"compress.websocket=true"}

// These scenarios measure WebSockets with permessage-deflate.
var quoteScenarios = []scenario{
	{name: "ws-quotes", run: quotesByTransport, setup: setup{settings: compressedSockets}},
	{name: "ws-shared", run: quotesBesideBun, peers: onlyBun, setup: setup{settings: compressedSockets, compressor: "shared"}},
	{name: "ws-dedicated", run: quotesBesideBun, peers: onlyBun, setup: setup{settings: compressedSockets, compressor: "dedicated"}},
	{name: "ws-watchlists", run: watchlists, setup: setup{settings: compressedSockets}},
	{name: "ws-personal", run: personalTopics, setup: setup{settings: compressedSockets}},
}

var quotesPerWrite = []int{1, 10}

func quotesByTransport(t *trial) {
	for _, perWrite := range quotesPerWrite {
		sse := t.costOfQuotes(quoteLoad{perWrite: perWrite, overSSE: true})
		plain := t.costOfQuotes(quoteLoad{perWrite: perWrite})
		deflated := t.costOfQuotes(quoteLoad{perWrite: perWrite, deflates: true})
		label := fmt.Sprintf("Compressed WebSocket, quotes in writes of %d: ", perWrite)
		t.recordQuotes(label, plain, deflated, 1.15)
		t.record(metric{label: label + "bytes relative to SSE with gzip", unit: "x", maxValue: 1.2, detail: true}, deflated.bytes/sse.bytes)
	}
}

func (t *trial) recordQuotes(label string, plain, deflated quoteCost, maxRelativeCPU float64) {
	t.record(metric{label: label + "CPU per delivery", unit: "us"}, deflated.cpu)
	t.record(metric{label: label + "CPU relative to uncompressed", unit: "x", maxValue: maxRelativeCPU, detail: true}, deflated.cpu/plain.cpu)
	t.record(metric{label: label + "bytes per delivery", unit: "B"}, deflated.bytes)
	t.record(metric{label: label + "bytes uncompressed", unit: "B", detail: true}, plain.bytes)
}

func quotesBesideBun(t *trial) {
	for _, perWrite := range quotesPerWrite {
		cost := t.costOfQuotes(quoteLoad{perWrite: perWrite, deflates: true})
		label := fmt.Sprintf("Beside Bun's %s compressor, quotes in writes of %d: ", t.scenario.compressor, perWrite)
		t.record(metric{label: label + "CPU per delivery", unit: "us", maxRatio: 0.5}, cost.cpu)
		t.record(metric{label: label + "bytes per delivery", unit: "B"}, cost.bytes)
	}
}

func watchlists(t *trial) {
	t.quotesWithBystander("Compressed watchlists: ", quoteLoad{perWrite: 10, watchlist: 50})
}

func personalTopics(t *trial) {
	t.quotesWithBystander("Compressed, with a topic for each user: ", quoteLoad{perWrite: 10, hasOwnTopic: true})
}

// quotesWithBystander measures a load without and with compression, and the viewer of another topic meanwhile.
func (t *trial) quotesWithBystander(label string, load quoteLoad) {
	const perSecond = 47 // no multiple of writesPerSecond, so that events fall into each phase of a write
	t.watch(1, 1, 1)
	p := t.warmUp(1, 1)
	var latencies []float64
	load.meanwhile = func(ctx context.Context) {
		first := t.deliver(t.ctx, p, perSecond, 1, 1) // however short the trial
		latencies = append(latencies, p99(append(first, t.deliver(ctx, p, perSecond, math.MaxInt, 1)...)))
	}
	plain := t.costOfQuotes(load)
	load.deflates = true
	t.recordQuotes(label, plain, t.costOfQuotes(load), 0)
	t.record(metric{label: label + "a bystander's p99 latency", unit: "ms"}, latencies[1])
	t.record(metric{label: label + "that latency uncompressed", unit: "ms", detail: true}, latencies[0])
}

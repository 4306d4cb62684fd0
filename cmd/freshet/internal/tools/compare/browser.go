//go:build linux

package main

import (
	"bytes"
	"compress/flate"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"
)

// In these scenarios viewers ask for gzip and pulses, as every page with freshet.js does. nchan and Centrifugo ignore both.
var browserScenarios = []scenario{
	{name: "browser-fanout", run: browserFanout, peers: ssePeersAndHTTP3, setup: setup{browser: true}},
	{name: "browser-post", run: browserPost, peers: ssePeers, setup: setup{browser: true}, duration: postDuration},
	{name: "browser-batch", run: browserBatch, peers: onlyRelease, setup: setup{browser: true}},
	{name: "batch", run: plainBatch, peers: onlyRelease},
	{name: "every-fanout", run: everyFanout, peers: onlyRelease, setup: setup{browser: true}},
	{name: "every-batch", run: everyBatch, peers: onlyRelease, setup: setup{browser: true}},
}

// recordCost records the CPU time and the bytes of the body for each delivery of a phase.
func (t *trial) recordCost(viewers, load string, phase func() []delivery) {
	before, deliveries := t.audience.received.Load(), 0
	cpu := t.measure(func() { deliveries = len(phase()) })
	size := float64(t.audience.received.Load() - before)
	t.record(metric{label: viewers + ": CPU per " + load, unit: "us"}, cpu/float64(deliveries))
	t.record(metric{label: viewers + ": bytes per " + load, unit: "B"}, size/float64(deliveries))
}

// windowEvents is how many events fill the default compress.window. Until then, a viewer gets them uncompressed.
const windowEvents = 20

// postToBrowsers measures single POSTs at a steady rate, and returns their deliveries.
func (t *trial) postToBrowsers(connections, topics, perSecond int, load string) []delivery {
	viewers := connections / topics
	t.watch(connections, 1, topics)
	p := t.warmUp(topics, viewers)
	t.deliver(t.ctx, p, 5000, windowEvents*topics, viewers)
	var got []delivery
	t.recordCost("Browsers", load, func() []delivery {
		got = t.deliver(t.ctx, p, perSecond, t.events(perSecond), viewers)
		return got
	})
	t.confirm(p, viewers)
	return got
}

func browserFanout(t *trial) {
	n := t.scaled(1000)
	t.postToBrowsers(n, 1, 20, "delivery, "+commas(n)+" connections, 20 events/s")
}

func browserPost(t *trial) {
	n := t.scaled(2000)
	got := t.postToBrowsers(n, n, n, fmt.Sprintf("POST and delivery, %s topics, %[1]s events/s", commas(n)))
	t.record(metric{label: "Browsers: p99 latency of those POSTs", unit: "ms"}, p99(got))
}

func browserBatch(t *trial) { t.batchCost("Browsers") }
func plainBatch(t *trial)   { t.batchCost("Without gzip and pulses") }

func everyFanout(t *trial) {
	t.audience.options = "&every=1s"
	n := t.scaled(1000)
	t.postToBrowsers(n, 1, 20, "delivery with every=1s, "+commas(n)+" connections, 20 events/s")
}

func everyBatch(t *trial) {
	t.audience.options = "&every=1s"
	t.batchCost("Browsers with every=1s")
}

// batchCost measures batches at a steady rate, to topics with one viewer each.
func (t *trial) batchCost(viewers string) {
	topics, perSecond := t.scaled(1000), t.scaled(20_000)
	t.watch(topics, 1, topics)
	k := newTicker(t, topics, 0)
	k.lanes = k.lanes[:2]
	for range windowEvents {
		t.check(k.lanes[0].post(k, topics, time.Now()))
	}
	k.settle()
	load := fmt.Sprintf("event in a batch, %s topics, %s events/s", commas(topics), commas(perSecond))
	t.recordCost(viewers, load, func() []delivery { return k.pace(float64(perSecond)) })
}

// A gunzipper decodes a relay's gzip stream without a goroutine. It relies on the empty stored block
// with which the relay ends all that it sends.
type gunzipper struct {
	begun   bool // the header is skipped
	pending []byte
	window  deflateWindow
}

const (
	emptyBlock = "\x00\x00\xff\xff"
	finalBlock = "\x01" + emptyBlock
)

var inflaters = sync.Pool{New: func() any { return flate.NewReader(nil) }}

// decode takes the next bytes, and returns the text that they complete.
func (g *gunzipper) decode(p []byte) ([]byte, error) {
	const (
		headerBytes = 10
		windowBytes = 4 << 10 // the default compress.window
	)
	g.pending = append(g.pending, p...)
	if !bytes.HasSuffix(g.pending, []byte(emptyBlock)) {
		return nil, nil
	}
	blocks := append(g.pending, finalBlock...)
	g.pending = blocks[:0]
	if !g.begun {
		g.begun, blocks = true, blocks[headerBytes:]
	}
	return g.window.inflate(blocks, windowBytes)
}

// A deflateWindow is the end of the text that a viewer has decoded.
type deflateWindow []byte

// inflate decodes blocks that end with finalBlock, and refer at most size bytes back.
func (w *deflateWindow) inflate(blocks []byte, size int) ([]byte, error) {
	history := (*w)[max(0, len(*w)-size):]
	inflater := inflaters.Get().(io.Reader)
	defer inflaters.Put(inflater)
	resetErr := inflater.(flate.Resetter).Reset(bytes.NewReader(blocks), history)
	text, err := io.ReadAll(inflater)
	*w = append(history, text...)
	return text, errors.Join(resetErr, err)
}

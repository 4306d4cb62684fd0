//go:build linux

package main

import (
	"bufio"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"freshet/cmd/freshet/internal/measure"
)

// In these scenarios all viewers ask for pulses.
var pulseScenarios = []scenario{
	{name: "pulse-busy", run: pulseBusy, peers: onlyRelease},
	{name: "pulse-idle", run: pulseIdle},
	{name: "pulse-latency", run: pulseLatency, peers: onlyRelease},
	{name: "pulse-gzip", run: pulseGzip, peers: onlyRelease},
	{name: "pulse-cdn", run: pulseCDN, setup: cdnSetup},
}

const (
	withPulses    = "?pulse=true"
	pulseInterval = 3 * time.Second // the default
	pulseBytes    = len(":mjdt0xs0\n")
	idleViewers   = 10_000
)

// pulseWindow is how long a phase is measured: long enough for several pulses, with the default duration.
func (t *trial) pulseWindow() time.Duration { return 3 * t.duration }

func (t *trial) eventsInPulseWindow(perSecond int) int {
	return max(1, int(t.pulseWindow().Seconds()*float64(perSecond)))
}

// watchWithPulses opens connections with one stream each, of the first topic.
func (t *trial) watchWithPulses(connections int) {
	t.check(measure.Parallel(connections, 32, func(int) error {
		c, err := t.audience.connect(t.ctx, topicPath(0)+withPulses)
		if err == nil {
			go c.watch()
		}
		return err
	}))
}

func pulseBusy(t *trial) {
	const perSecond = 20
	n := t.scaled(1000)
	t.watchWithPulses(n)
	p := t.warmUp(1, n)
	var got []delivery
	cpu := t.measure(func() { got = t.deliver(t.ctx, p, perSecond, t.eventsInPulseWindow(perSecond), n) })
	label := "With pulses: CPU per delivery, " + commas(n) + " connections, 20 events/s"
	t.record(metric{label: label, unit: "us", maxRatio: 1.05}, cpu/float64(len(got)))
}

// pulseIdle measures all of the relay's CPU time while its viewers get nothing but pulses.
func pulseIdle(t *trial) {
	n := t.scaled(idleViewers)
	ticks := int(math.Ceil(t.pulseWindow().Seconds() / pulseInterval.Seconds()))
	t.watchWithPulses(n)
	t.warmUp(1, n)
	time.Sleep(4 * t.duration) // within ten seconds, the relay frees the memory of the arrivals
	// The window begins and ends between two ticks, when no pulse is under way.
	const afterTick = pulseInterval / 2
	time.Sleep(pulseInterval - (time.Duration(time.Now().UnixNano())-afterTick)%pulseInterval)
	before := t.audience.received.Load()
	cpu := t.measure(func() { time.Sleep(time.Duration(ticks) * pulseInterval) }) / float64(n*ticks)
	t.check(await(t.ctx, "bytes of pulses", before+int64(n*ticks*pulseBytes), t.audience.received.Load))

	const framing = 9 + 5 + 1 + 16 // DATA frame header; TLS record header, type and tag
	sockets := max(1, n/3)         // each second, so as many writes as pulses
	write, err := measure.PlainWrite(t.ctx, sockets, pulseBytes+framing, 1, max(1, int(t.pulseWindow().Seconds())))
	t.check(err)
	t.record(metric{label: "With pulses: CPU per idle viewer and 3 s, " + commas(n) + " connections", unit: "us", detail: true}, cpu)
	t.record(metric{label: "That relative to one plain TCP write each", unit: "x", maxValue: 1.3, detail: true}, cpu/write)
}

// pulseLatency measures the viewers of a busy topic beside idle ones. Those are in another process, and
// leave their pulses in the sockets: real clients do not read on the server's cores.
func pulseLatency(t *trial) {
	const perSecond = 20
	watchers, idle := t.scaled(1000), t.scaled(idleViewers)
	t.post("/events/idle?key=score", eventData(1, time.Now()))
	job := crowdJob{Address: t.server.public, Path: "/events/idle" + withPulses + "&from=state", Viewers: idle}
	t.check(callCrowd(t.ctx, job, new(crowdResult)))
	t.watchWithPulses(watchers)
	p := t.warmUp(1, watchers)
	var got []delivery
	// A period that does not divide the interval makes events meet the pulses at all phases.
	t.measure(func() { got = t.deliver(t.ctx, p, perSecond-1, 2*t.eventsInPulseWindow(perSecond-1), watchers) })
	label := fmt.Sprintf("With pulses: p99 latency of %s viewers beside %s idle ones", commas(watchers), commas(idle))
	t.record(metric{label: label, unit: "ms", maxRatio: 1.2}, p99(got))
}

func (t *trial) post(path, data string) {
	requests := make(chan string, 1)
	requests <- postRequest(t.server.plain, path, "text/plain", data)
	close(requests)
	t.check(postAll(t.ctx, t.server.plain, requests))
}

// pulseGzip measures the body of a compressed stream, once its viewer shares the window.
func pulseGzip(t *trial) {
	const warmUp = 200 // events
	var viewer scoreViewer
	go func() { t.check(viewer.watch(t.ctx, "http://"+t.server.plain+"/events/match"+withPulses)) }()
	t.check(awaitTrue(t.ctx, "the viewer", viewer.open.Load))
	clock := 0
	play := func(perSecond, events int) (received int64) {
		_ = measure.AtRate(t.ctx, float64(perSecond), events, func(time.Time) error { // only a context's error
			clock++
			t.post("/events/match?key=score", fmt.Sprintf(`{"home":"Lions","away":"Tigers","score":[%d,%d],"clock":%d}`, clock/40, clock/55, clock))
			return nil
		})
		t.check(await(t.ctx, "scores", int64(clock), viewer.scores.Load))
		return viewer.received.Load()
	}
	before := play(1000, warmUp)
	events := 2 * t.eventsInPulseWindow(1)
	size := float64(play(1, events)-before) / float64(events)
	t.record(metric{label: "With pulses: gzip bytes per event of a score that changes each second", unit: "B", maxRatio: 1.5}, size)
}

// A scoreViewer reads a gzip stream.
type scoreViewer struct {
	open     atomic.Bool
	scores   atomic.Int64
	received atomic.Int64 // bytes of the body up to the last score
}

func (v *scoreViewer) watch(ctx context.Context, url string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Accept-Encoding", "gzip")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	counted := &countingReader{Reader: response.Body}
	body, err := gzip.NewReader(counted)
	if err != nil {
		return err
	}
	lines := bufio.NewScanner(body)
	for lines.Scan() {
		v.open.Store(true)
		if strings.HasPrefix(lines.Text(), `data: {"home"`) {
			v.received.Store(int64(counted.bytes))
			v.scores.Add(1)
		}
	}
	return errors.Join(errors.New("the gzip stream has ended"), lines.Err())
}

func pulseCDN(t *trial) {
	viewers := max(2, t.scaled(5000))
	cache, err := t.startVarnish(viewers)
	if t.check(err); err != nil {
		return
	}
	p := newPublisher(t.ctx, t.server, 1, t.check)
	_, requests := t.keepArriving(p, fmt.Sprint("http://", cache, topicPath(0), withPulses, "&segment=", cdnSegment), viewers)
	label := fmt.Sprintf("With pulses, behind Varnish: relay requests per segment while %s viewers arrive", commas(viewers))
	t.record(metric{label: label, maxValue: 3, detail: true}, requests)
}

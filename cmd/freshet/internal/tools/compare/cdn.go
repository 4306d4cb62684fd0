//go:build linux

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"freshet/cmd/freshet/admin"
	"freshet/cmd/freshet/internal/measure"
	"freshet/cmd/freshet/internal/tools/caches"
)

const (
	cdnSegment     = 2 * time.Second
	cdnLongSegment = 10 * time.Second // as in the guide
	cdnRate        = 5                // events per second
)

var cdnSetup = setup{cluster: true, settings: []string{"listen.health=true", "listen.proxies=127.0.0.1"}}

// cdn measures three relays behind Varnish. The publisher uses another relay than the viewers.
func cdn(t *trial) {
	few, many, timed := t.scaled(10), max(2, t.scaled(5000)), t.scaled(1000)
	relay := t.server.plains[clusterSize-1]
	cache, err := t.startVarnish(many)
	if t.check(err); err != nil {
		return
	}
	viaCache := func(segment time.Duration) string {
		return fmt.Sprint("http://", cache, topicPath(0), "?segment=", segment)
	}
	p := newPublisher(t.ctx, t.server, 1, t.check)

	var cpu [2]float64
	for i, viewers := range []int{few, many} {
		var requests float64
		cpu[i], requests = t.keepArriving(p, viaCache(cdnSegment), viewers)
		label := fmt.Sprintf("Behind Varnish: relay requests per segment while %s viewers arrive", commas(viewers))
		t.record(metric{label: label, maxValue: 3, detail: true}, requests)
	}
	label := fmt.Sprintf("Behind Varnish: relays' CPU with %s viewers relative to %s", commas(many), commas(few))
	t.record(metric{label: label, unit: "x", maxValue: 1.2, detail: true}, cpu[1]/cpu[0])

	direct := t.latencyAt(p, "http://"+relay+topicPath(0), timed, cdnSegment)
	for _, segment := range []time.Duration{cdnSegment, cdnLongSegment} {
		cached := t.latencyAt(p, viaCache(segment), timed, segment)
		label = fmt.Sprintf("Behind Varnish: p99 latency of %s viewers above that of direct delivery, segment=%v", commas(timed), segment)
		t.record(metric{label: label, unit: "ms", maxValue: 100, detail: true}, cached-direct)
	}
}

// startVarnish returns the address of a cache that lasts as long as the trial's server.
func (t *trial) startVarnish(viewers int) (string, error) {
	source, err := findInRepository("deploy/cdn")
	if err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp("", "varnish")
	if err != nil {
		return "", err
	}
	plains := t.server.plains
	cache, err := caches.Start(caches.Config{
		Kind: caches.Varnish, Source: source, Dir: dir, Viewers: viewers, Relays: [3]string{plains[2], plains[1], plains[0]},
	})
	if err != nil {
		return "", errors.Join(err, os.RemoveAll(dir))
	}
	t.server.stops = append(t.server.stops, cache.Stop, func() { _ = os.RemoveAll(dir) })
	return cache.Address, nil
}

// findInRepository looks for a path in the working directory and above.
func findInRepository(path string) (string, error) {
	dir, err := os.Getwd()
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, path)); err == nil {
			return filepath.Join(dir, path), nil
		}
	}
	return "", errors.Join(err, fmt.Errorf("%s was not found: run this in the repository", path))
}

// cdnSegments returns for how many segments a phase is measured. That is longer than other trials,
// since the relays do little.
func (t *trial) cdnSegments() int {
	return int(math.Ceil(3 * t.duration.Seconds() / cdnSegment.Seconds()))
}

// keepArriving has viewers arrive evenly during the window. It returns the relays' CPU time in that,
// and their requests per segment.
func (t *trial) keepArriving(p *publisher, url string, viewers int) (cpu, requests float64) {
	segments := t.cdnSegments()
	window := time.Duration(segments) * cdnSegment
	g := t.newGallery(url)
	time.Sleep(time.Until(time.Now().Truncate(cdnSegment).Add(cdnSegment + cdnSegment/4))) // the segments of earlier viewers are over
	before := t.relayRequests()
	cpu = t.measure(func() {
		var arriving sync.WaitGroup
		arriving.Go(func() {
			_ = measure.AtRate(t.ctx, float64(viewers)/window.Seconds(), viewers, func(time.Time) error { // only a context's error
				g.add()
				return nil
			})
		})
		t.publishFor(p, window)
		arriving.Wait()
	})
	requests = (t.relayRequests() - before) / float64(segments)
	g.finish(p)
	return cpu, requests
}

// latencyAt returns the p99 latency of viewers who are all there, in milliseconds.
func (t *trial) latencyAt(p *publisher, url string, viewers int, segment time.Duration) float64 {
	g := t.newGallery(url)
	for range viewers {
		g.add()
	}
	g.catchUp(p)
	g.takeDeliveries()
	t.publishFor(p, time.Duration(t.cdnSegments())*segment)
	g.finish(p)
	return p99(g.takeDeliveries())
}

func (t *trial) publishFor(p *publisher, window time.Duration) {
	// A period that does not divide the segment makes events meet its end at all phases.
	const rate = cdnRate * 1.013
	end := time.Now().Add(window)
	_ = measure.AtRate(t.ctx, rate, int(window.Seconds()*rate), func(time.Time) error { return p.publishNext(t.ctx) }) // only a context's error
	time.Sleep(time.Until(end))
}

// relayRequests returns how many streams have ended at the relays, for any reason.
func (t *trial) relayRequests() (sum float64) {
	for _, url := range t.server.adminURLs {
		metrics, err := admin.Metrics(t.ctx, url)
		t.check(err)
		for name, value := range metrics {
			if strings.HasPrefix(name, "freshet_relay_streams_ended_total") {
				sum += value
			}
		}
	}
	return sum
}

// A gallery is viewers of one URL over plain HTTP/1.1. They follow segments as the page script does.
type gallery struct {
	audience
	trial   *trial
	url     string
	ctx     context.Context
	leave   context.CancelFunc
	viewing sync.WaitGroup
	opened  atomic.Int64
	newest  []*atomic.Int64 // number of each viewer's last event
}

func (t *trial) newGallery(url string) *gallery {
	g := &gallery{audience: audience{fromState: true}, trial: t, url: url}
	g.ctx, g.leave = context.WithCancel(t.ctx)
	return g
}

func (g *gallery) add() {
	newest := new(atomic.Int64)
	g.newest = append(g.newest, newest)
	g.viewing.Go(func() {
		if err := g.view(newest); g.ctx.Err() == nil {
			g.trial.check(fmt.Errorf("viewer: %w", err))
		}
	})
}

// catchUp publishes an event, and waits until it has reached every viewer.
func (g *gallery) catchUp(p *publisher) {
	t, viewers := g.trial, int64(len(g.newest))
	t.check(await(t.ctx, "viewers", viewers, g.opened.Load))
	t.check(p.publishNext(t.ctx))
	t.check(await(t.ctx, "viewers with the last event", viewers, func() (n int64) {
		for _, newest := range g.newest {
			if newest.Load() == int64(p.sent) {
				n++
			}
		}
		return n
	}))
}

// finish proves that no viewer is stuck, and ends them.
func (g *gallery) finish(p *publisher) {
	g.catchUp(p)
	g.leave()
	g.viewing.Wait()
}

// view returns when a response fails.
func (g *gallery) view(newest *atomic.Int64) error {
	transport := &http.Transport{DisableCompression: true}
	defer transport.CloseIdleConnections()
	s, buffer := &stream{}, make([]byte, 1024)
	for url := g.url; ; {
		request, err := http.NewRequestWithContext(g.ctx, http.MethodGet, url, nil)
		if err != nil {
			return err
		}
		response, err := transport.RoundTrip(request)
		if err != nil {
			return err
		}
		if url == g.url {
			g.opened.Add(1)
		}
		var tail []byte
		for err == nil {
			var n int
			n, err = response.Body.Read(buffer)
			if wrong := g.receive(s, buffer[:n]); wrong != nil {
				err = wrong
			} else if len(s.last) > 0 {
				newest.Store(s.last[0])
			}
			tail = append(tail[max(0, len(tail)-100):], buffer[:n]...)
		}
		response.Body.Close()
		var retry int
		var id string
		last := tail[max(0, bytes.LastIndex(tail, []byte("retry: "))):]
		if _, scanErr := fmt.Sscanf(string(last), "retry: %d\nid: %s\n", &retry, &id); err != io.EOF || scanErr != nil {
			return fmt.Errorf("%s ends with %q: %w", response.Status, tail, err)
		}
		time.Sleep(time.Duration(retry) * time.Millisecond)
		url = g.url + "&last_event_id=" + id
	}
}

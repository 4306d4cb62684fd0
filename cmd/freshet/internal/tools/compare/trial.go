//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"time"

	"freshet/cmd/freshet/internal/measure"
)

const (
	// stallLimit is how long a trial waits without progress.
	stallLimit = 30 * time.Second
	// usualDuration is how long a trial publishes, unless its scenario or -duration says otherwise.
	usualDuration = 3 * time.Second
	// postDuration holds several of each periodic pause. With just one, chance would decide the p99 latency.
	postDuration = 9 * time.Second
)

// A trial is one scenario against one server. Its first error cancels ctx, after which every step
// returns at once and the samples are discarded; so scenarios need no error handling.
type trial struct {
	options
	name     string
	scenario scenario
	ctx      context.Context
	cancel   context.CancelCauseFunc
	server   *server
	audience *audience
	origin   *feedOrigin // nil = the scenario has no feed
	samples  []sample
}

func runTrial(ctx context.Context, o options, name string, s scenario, c contender) ([]sample, error) {
	dir, err := os.MkdirTemp("", "freshet-compare-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if err := writeCertificate(dir, s.setup); err != nil {
		return nil, err
	}
	o.duration = cmp.Or(o.duration, s.duration, usualDuration)
	t := &trial{options: o, name: name, scenario: s}
	t.ctx, t.cancel = context.WithCancelCause(ctx)
	defer t.cancel(nil)
	running, stopped := context.WithCancel(ctx)
	defer stopped()
	if s.feed {
		if t.origin, err = startFeedOrigin(running, dir); err != nil {
			return nil, err
		}
		s.settings = append(slices.Clone(s.settings), t.origin.setting)
	}
	if t.server, err = c.start(running, dir, s.setup); err != nil {
		return nil, err
	}
	defer t.server.stop()
	t.audience = &audience{
		address:   t.server.public,
		transport: cmp.Or(c.transport, s.transport),
		greeted:   t.server.greets,
		browser:   s.browser,
		fail:      t.check,
	}
	s.run(t)
	return t.samples, context.Cause(t.ctx)
}

func (t *trial) check(err error) {
	if err != nil {
		t.cancel(err)
	}
}

func (t *trial) record(m metric, value float64) {
	t.samples = append(t.samples, sample{m, value})
}

func (t *trial) scaled(n int) int { return max(1, int(float64(n)*t.scale)) }

// events returns how many events are measured at a rate.
func (t *trial) events(perSecond int) int {
	return max(1, int(t.duration.Seconds()*float64(perSecond)))
}

// watch opens viewers. Connection i subscribes to topic i modulo topics. Several streams need HTTP/2.
func (t *trial) watch(connections, streams, topics int) {
	t.check(measure.Parallel(connections, 32, func(i int) error {
		path := t.server.dialect.livePath(topicName(i % topics))
		v, err := t.audience.join(t.ctx, path, func() {})
		for n := 1; n < streams && err == nil; n++ {
			err = v.(*connection).subscribe(path)
		}
		if err == nil {
			go t.audience.watch(v)
		}
		return err
	}))
}

// warmUp returns a publisher whose first event on each topic has reached its viewers.
func (t *trial) warmUp(topics, viewersPerTopic int) *publisher {
	// nchan responds before the worker that owns the channel knows of the subscriber.
	time.Sleep(200 * time.Millisecond)
	p := newPublisher(t.ctx, t.server, topics, t.check)
	t.deliver(t.ctx, p, 5000, topics, viewersPerTopic)
	return p
}

// confirm delivers one more event on each topic, which exposes a repeat of the last measured one.
func (t *trial) confirm(p *publisher, viewersPerTopic int) {
	t.deliver(t.ctx, p, 5000, p.topics, viewersPerTopic)
}

// deliver publishes n events, or fewer if until ends, and waits for all their deliveries.
func (t *trial) deliver(until context.Context, p *publisher, perSecond, n, viewersPerTopic int) []delivery {
	_ = measure.AtRate(until, float64(perSecond), n, func(time.Time) error { return p.publishNext(t.ctx) }) // only a context's error
	t.check(await(t.ctx, "deliveries", int64(p.sent*viewersPerTopic), t.audience.delivered.Load))
	return t.audience.takeDeliveries()
}

// measure returns the server's CPU time during phase, in microseconds.
func (t *trial) measure(phase func()) float64 {
	runtime.GC()
	var profiling sync.WaitGroup
	defer profiling.Wait()
	if t.profile {
		for i, admin := range t.server.adminURLs {
			profiling.Go(func() { t.check(t.saveProfile(admin, fmt.Sprintf("%s-r%d.pprof", t.name, i))) })
		}
		time.Sleep(100 * time.Millisecond) // the profiler does not signal its start
	}
	before, err := measure.CPUTime(t.server.pids...)
	t.check(err)
	phase()
	after, err := measure.CPUTime(t.server.pids...)
	t.check(err)
	return float64(after-before) / float64(time.Microsecond)
}

func (t *trial) saveProfile(adminURL, file string) error {
	response, err := http.Get(fmt.Sprint(adminURL, "/debug/pprof/profile?seconds=", math.Ceil(t.duration.Seconds())))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("CPU profile: %s", response.Status)
	}
	profile, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(t.out, file), profile, 0o644)
}

func awaitTrue(ctx context.Context, what string, ok func() bool) error {
	return await(ctx, what, 1, func() int64 {
		if ok() {
			return 1
		}
		return 0
	})
}

func await(ctx context.Context, what string, want int64, count func() int64) error {
	return measure.Await(ctx, what, want, 10*time.Millisecond, stallLimit, count)
}

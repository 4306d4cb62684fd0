//go:build linux

package bench

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"runtime"
	"sync"
	"time"

	"github.com/quic-go/quic-go"

	"freshet/cmd/freshet/internal/measure"
)

// A run is a Load under way.
type run struct {
	Load
	url       *url.URL
	topics    []string
	due       []schedule // when the events of each topic were due
	tallies   []tally    // connection i counts in tallies[i%len(tallies)], so that few connections share a lock
	publisher *publisher
	sockets   []*quic.Transport // for HTTP/3

	reading context.Context // all connections are closed when it ends
	stop    context.CancelFunc
	readers sync.WaitGroup

	mu      sync.Mutex // guards what follows
	phase   string     // for the progress line
	broken  int        // connections that failed
	failure error      // error of the first of them
	gzipped int        // compressed streams
	kept    []*gzipStream

	resumeTransports map[int]http.RoundTripper // by connection
}

func newRun(ctx context.Context, l Load) (*run, error) {
	r := &run{Load: l, due: make([]schedule, l.Topics), tallies: make([]tally, runtime.GOMAXPROCS(0))}
	r.resumeTransports = map[int]http.RoundTripper{}
	r.url, _ = url.Parse(l.URL) // check has parsed it
	name := rand.Text()[:8]
	for i := range l.Topics {
		r.topics = append(r.topics, fmt.Sprintf("bench/%s/%d", name, i))
	}
	if l.Pair && l.Login != "" {
		r.topics[otherStream] = "private/" + name
	}
	if l.Protocol == "h3" {
		if err := r.openSockets(); err != nil {
			return nil, err
		}
	}
	r.reading, r.stop = context.WithCancel(ctx)
	r.publisher = newPublisher(ctx, r)
	r.readers.Go(r.showProgress)
	return r, nil
}

func (r *run) close() {
	r.publisher.close()
	r.stop()
	r.readers.Wait()
	for _, s := range r.sockets {
		s.Close()
		s.Conn.Close()
	}
}

// live measures how subscribers get new events.
func (r *run) live(ctx context.Context) (*Result, error) {
	if err := r.publishQuietKeys(); err != nil {
		return nil, err
	}
	empty, err := r.memory(ctx)
	if err != nil {
		return nil, err
	}
	if err := r.subscribe(ctx); err != nil {
		return nil, err
	}
	if err := r.rest(ctx); err != nil {
		return nil, err
	}
	idle, err := r.memory(ctx)
	if err != nil {
		return nil, err
	}
	if err := r.publisher.publish(ctx, r.Warmup); err != nil {
		return nil, err
	}
	result, err := r.measure(ctx, func() error {
		if err := r.publisher.publish(ctx, r.Duration); err != nil {
			return err
		}
		return r.complete(ctx)
	})
	if result != nil {
		after, failed := r.memory(ctx)
		result.setMemory(empty, idle, after)
		err = cmp.Or(err, failed)
	}
	return result, err
}

// replay measures how subscribers get events that were published before.
func (r *run) replay(ctx context.Context) (*Result, error) {
	const burst = 100
	for left := r.Replay; left > 0; left -= burst {
		for topic := range r.topics {
			if err := r.publisher.send(topic, time.Now(), min(left, burst)); err != nil {
				return nil, err
			}
		}
	}
	return r.measure(ctx, func() error {
		if err := r.subscribe(ctx); err != nil {
			return err
		}
		return r.complete(ctx)
	})
}

// rest keeps the streams open without events.
func (r *run) rest(ctx context.Context) error {
	r.setPhase("idle")
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(r.Idle):
		r.setPhase("publishing")
		return nil
	}
}

// measure runs a phase, and returns its results and costs. If a subscriber did not get every event, it returns both a
// result and ErrIncomplete.
func (r *run) measure(ctx context.Context, phase func() error) (*Result, error) {
	for i := range r.tallies { // the latencies of the warm-up do not count
		t := &r.tallies[i]
		t.mu.Lock()
		t.kinds[plainStream].latency, t.kinds[otherStream].latency = histogram{}, histogram{}
		t.mu.Unlock()
	}
	var beside *Result
	var besideErr error
	var other sync.WaitGroup
	if r.Beside {
		small := Load{URL: r.URL, PublishURL: r.PublishURL, Insecure: r.Insecure, Token: r.Token, Connections: 1, Rate: 50, Duration: r.Duration}
		other.Go(func() { beside, besideErr = small.Run(ctx) })
	}

	before, server, generator, began := r.count(), cpuOf(r.ServerPID), cpuOf(os.Getpid()), time.Now()
	err := phase()
	elapsed := time.Since(began)
	server, generator = cpuOf(r.ServerPID)-server, cpuOf(os.Getpid())-generator
	other.Wait()
	if err = cmp.Or(err, besideErr); err != nil && !errors.Is(err, ErrIncomplete) {
		return nil, err
	}
	after := r.count()
	if failed := r.checkKept(&after); failed != nil {
		r.fail(failed)
	}
	result := r.result(after)
	result.Beside = beside
	result.measured = after.delivered - before.delivered
	result.DeliveryRate = float64(result.measured) / elapsed.Seconds()
	if result.measured > 0 {
		result.ServerCPU = microseconds(server) / float64(result.measured)
		result.ClientCPU = microseconds(generator) / float64(result.measured)
	}
	return result, cmp.Or(err, result.verdict())
}

// checkKept decompresses the streams that were kept, and counts their errors.
func (r *run) checkKept(c *counts) error {
	for i := range r.tallies {
		r.tallies[i].mu.Lock() // so that the streams do not grow
		defer r.tallies[i].mu.Unlock()
	}
	for _, stream := range r.kept {
		if err := stream.check(r.publisher.sent[stream.topic], c); err != nil {
			return err
		}
	}
	return nil
}

// count returns the counts of all subscribers.
func (r *run) count() (sum counts) {
	for _, kind := range r.countKinds() {
		sum.add(&kind)
	}
	return sum
}

func (r *run) countKinds() (kinds [streamKinds]counts) {
	for i := range r.tallies {
		t := &r.tallies[i]
		t.mu.Lock()
		kinds[plainStream].add(&t.kinds[plainStream])
		kinds[otherStream].add(&t.kinds[otherStream])
		t.mu.Unlock()
	}
	return kinds
}

// expected returns how many deliveries the published events should cause.
func (r *run) expected() (deliveries uint64) {
	streams := r.Connections * r.Streams
	if r.watch.keys > 0 {
		return r.expectedMatches(streams)
	}
	for topic, sent := range r.publisher.sent {
		subscribers := (streams + r.Topics - 1 - topic) / r.Topics // stream i has topic i%Topics
		if r.Together {
			subscribers = streams
		}
		deliveries += sent * uint64(subscribers)
	}
	return deliveries
}

// complete waits until all subscribers have all events.
func (r *run) complete(ctx context.Context) error {
	return r.await(ctx, "deliveries", r.expected(), func(c *counts) uint64 { return c.delivered + c.lost })
}

// timeout is how long a run waits without any progress.
const timeout = 15 * time.Second

// await waits until a count reaches want.
func (r *run) await(ctx context.Context, what string, want uint64, of func(*counts) uint64) error {
	err := measure.Await(ctx, what, int64(want), 20*time.Millisecond, timeout, func() int64 { return int64(of(new(r.count()))) })
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	}
	return fmt.Errorf("%w: %w", err, cmp.Or(r.err(), ErrIncomplete))
}

// fail notes that a connection has failed.
func (r *run) fail(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.broken++
	r.failure = cmp.Or(r.failure, err)
}

// err returns the first failure of a connection.
func (r *run) err() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failure
}

func (r *run) setPhase(phase string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.phase = phase
}

// showProgress updates the progress line until the run ends.
func (r *run) showProgress() {
	ticker := time.NewTicker(200 * time.Millisecond)
	defer ticker.Stop()
	defer fmt.Fprint(r.Progress, "\r\x1b[K")
	for {
		select {
		case <-r.reading.Done():
			return
		case <-ticker.C:
		}
		c := r.count()
		r.mu.Lock()
		fmt.Fprintf(r.Progress, "\r\x1b[K%s: %d streams, %d events delivered, %d lost, p99 %v", r.phase, c.opened, c.delivered, c.lost,
			c.latency.quantile(0.99).Round(10*time.Microsecond))
		r.mu.Unlock()
	}
}

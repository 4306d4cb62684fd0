//go:build linux

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// In these scenarios the server has one thread, so that it is the limit and not the crowd.
var overloadScenarios = []scenario{
	{name: "phones", run: slowPhones, peers: onlyNchan, setup: setup{oneThread: true}},
	{name: "retries", run: retries, peers: onlyNchan, setup: setup{oneThread: true, rsa: true}},
}

// A rush is a crowd that arrives by the clock, gives up and retries with backoff.
type rush struct {
	viewers                   int
	ramp, roundTrip, patience time.Duration

	admitted atomic.Int64
	arriving sync.WaitGroup
}

// begin starts the rush. Its viewers stay, or retry, until the trial ends.
func (r *rush) begin(t *trial) {
	t.audience.roundTrip = r.roundTrip
	for i := range r.viewers {
		r.arriving.Go(func() {
			pause(t.ctx, r.ramp*time.Duration(i)/time.Duration(r.viewers))
			for backoff := 2 * time.Second; t.ctx.Err() == nil; backoff = min(2*backoff, 30*time.Second) {
				if r.attempt(t) {
					r.admitted.Add(1)
					return
				}
				pause(t.ctx, backoff/2+rand.N(backoff/2))
			}
		})
	}
}

func (r *rush) attempt(t *trial) (isAdmitted bool) {
	ctx, giveUp := context.WithCancel(t.ctx)
	timeout := time.AfterFunc(r.patience, giveUp)
	_, err := t.audience.connect(ctx, topicPath(0))
	return err == nil && timeout.Stop()
}

// admit waits for d, or until all are in, and returns how many a second were admitted meanwhile.
func (r *rush) admit(t *trial, d time.Duration) (perSecond float64) {
	ctx, allAreIn := context.WithCancel(t.ctx)
	defer allAreIn()
	before, began := r.admitted.Load(), time.Now()
	go func() {
		r.arriving.Wait()
		allAreIn()
	}()
	pause(ctx, d)
	return float64(r.admitted.Load()-before) / time.Since(began).Seconds()
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// slowPhones has viewers whose handshakes take long, and little CPU.
func slowPhones(t *trial) {
	const perSecond = 700
	n := t.scaled(8400)
	r := &rush{viewers: n, ramp: time.Duration(n) * time.Second / perSecond, roundTrip: 1200 * time.Millisecond, patience: 30 * time.Second}
	r.begin(t)
	r.admit(t, r.ramp+10*time.Second)
	label := fmt.Sprintf("Slow phones: of %s, those without a stream 10 s after the last came", commas(n))
	t.record(metric{label: label, detail: true}, float64(int64(n)-r.admitted.Load()))
}

// retries has more viewers than the server can admit before they give up.
func retries(t *trial) {
	const perSecond = 2400
	n := t.scaled(12_000)
	r := &rush{viewers: n, ramp: time.Duration(n) * time.Second / perSecond, roundTrip: 50 * time.Millisecond, patience: 10 * time.Second}
	r.begin(t)
	atFirst := r.admit(t, r.patience)
	r.admit(t, r.ramp)
	label := fmt.Sprintf("Overload: rate at which %s viewers are admitted at first, with RSA-4096", commas(n))
	t.record(metric{label: label, unit: "viewers/s"}, atFirst)
	if r.admitted.Load() < int64(n) { // a small crowd never retries
		t.record(metric{label: "Overload: the rate once they retry, relative to that", unit: "x", detail: true}, r.admit(t, 25*time.Second)/max(1, atFirst))
	}
}

//go:build linux

// Package crowd is "freshet bench -follow": viewers of somebody else's topic, at relays that may fail.
//
//	relays ──SSE──▶ viewer (a goroutine and a connection each) ──▶ ledger ◀── witness ◀──JSON── relays
//
// A viewer follows the client protocol, as freshet.js does, but keeps no values. It notes when it is stale, and reports
// each live event to the ledger, which finds misses and repeats by comparing readers. The witness is one more reader.
// It polls the topic as JSON, so that an event is known even if every stream lacks it.
//
// Memory is bounded by the number of viewers and by ledgerEvents, whatever the length of the run.
package crowd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"freshet/origin/sse"
)

// A Crowd says who follows what, and for how long.
type Crowd struct {
	URLs     []string // of relays, without a slash at the end; each name stands for all of its addresses
	Topic    string
	Viewers  int
	Ramp     time.Duration // over which the viewers arrive; 0 = all at once
	Duration time.Duration // after the last arrival; 0 = until the context ends
	Protocol string        // h1, h2, h2c or h3; "" = what a browser negotiates over TCP
	Insecure bool          // skip certificate verification
	Token    string        // bearer token for reading; "" = none
	Progress io.Writer     // gets a line each second; nil = none

	// Delivered is called for each live event at each viewer, on that viewer's goroutine. nil = none.
	Delivered func(data []byte, isFirstStream bool)
	// Surveyed is called each second with the part of a report that describes the viewers. nil = none.
	Surveyed func(*Report)
}

// A run is a Crowd under way.
type run struct {
	// Static after construction.
	Crowd
	began     time.Time
	relays    *relays
	ledger    *ledger
	viewers   []viewer
	turnstile *turnstile
	abort     context.CancelCauseFunc

	counts    counts
	failures  failures
	generator generator

	hasWitness atomic.Bool // the witness has read the topic
}

// counts are those of all viewers together.
type counts struct {
	admitted   atomic.Int64 // viewers that have had a stream
	deliveries atomic.Int64 // live events, for each viewer
	gaps       atomic.Int64
	catchUps   atomic.Int64 // resumes that got the state in place of a replay
	resumes    atomic.Int64 // streams after a viewer's first
}

// Run returns a report when the time is over, the topic has ended or ctx ends. It returns an error instead if the first
// viewer shows that none could follow the topic.
func (c Crowd) Run(ctx context.Context) (*Report, error) {
	r, err := c.newRun(ctx)
	if err != nil {
		return nil, err
	}
	return r.play(ctx)
}

func (c Crowd) newRun(ctx context.Context) (*run, error) {
	if c.Progress == nil {
		c.Progress = io.Discard
	}
	relays, err := findRelays(ctx, c.URLs)
	if err != nil {
		return nil, err
	}
	r := &run{Crowd: c, began: time.Now(), relays: relays, ledger: newLedger(ledgerEvents), viewers: make([]viewer, c.Viewers)}
	for i := range r.viewers {
		r.viewers[i].awaySince = r.dueAt(i)
	}
	return r, nil
}

// dueAt returns when a viewer is to arrive.
func (r *run) dueAt(viewer int) time.Time {
	return r.began.Add(time.Duration(float64(r.Ramp) * float64(viewer) / float64(r.Viewers)))
}

// awaitTurn waits until due, and then until the generator has CPU for a handshake. It returns false if ctx has ended.
func (r *run) awaitTurn(ctx context.Context, due time.Time) bool {
	if !sleep(ctx, time.Until(due)) {
		return false
	}
	r.turnstile.pass()
	r.generator.noteDelay(time.Since(due))
	return ctx.Err() == nil
}

func (r *run) play(ctx context.Context) (*Report, error) {
	ctx, r.abort = context.WithCancelCause(ctx)
	defer r.abort(nil)
	var err error
	if r.turnstile, err = newTurnstile(); err != nil {
		return nil, err
	}

	// Viewers outlive ctx for a moment, so that the report sees them as they were.
	viewing, dismiss := context.WithCancel(context.WithoutCancel(ctx))
	witness := &witness{run: r}
	var helpers, viewers sync.WaitGroup
	helpers.Go(func() { witness.watch(ctx) })
	helpers.Go(func() { r.relays.refresh(ctx) })
	helpers.Go(func() { r.generator.watch(ctx) })
	helpers.Go(func() { r.showProgress(ctx) })
	r.admit(ctx, viewing, &viewers)
	if r.Duration > 0 {
		restOfRamp := max(0, r.Ramp-time.Since(r.began))
		defer time.AfterFunc(restOfRamp+r.Duration, func() { r.abort(nil) }).Stop()
	}
	go func() {
		viewers.Wait()
		r.abort(nil)
	}()
	<-ctx.Done()

	r.noteRepairs(viewing)
	report := r.survey(time.Now())
	dismiss()
	r.turnstile.close()
	viewers.Wait()
	helpers.Wait()
	if refusal, ok := errors.AsType[hopeless](context.Cause(ctx)); ok {
		return nil, refusal.error
	}
	witness.finish(context.WithoutCancel(ctx))
	r.recordEnds()
	r.complete(report)
	return report, nil
}

// overdue is how long after another reader a viewer must have an event, if pulses tell it that it lacks nothing.
const overdue = 10 * time.Second

// recordEnds finds the misses that no later event has revealed, as at a relay that sends only pulses. Call it when all
// readers have stopped.
func (r *run) recordEnds() {
	type end struct {
		last *entry
		due  time.Time
	}
	viewers := map[end]uint64{} // most viewers share an end, and each end may have many misses
	for i := range r.viewers {
		v := &r.viewers[i]
		if v.confirmedAt.IsZero() {
			continue
		}
		if last := v.place(); last != nil {
			viewers[end{last, v.confirmedAt.Add(-overdue).Truncate(time.Second)}]++
		}
	}
	for end, n := range viewers {
		r.ledger.recordEnd(end.last, end.due, n)
	}
}

// hopeless wraps the reason for ending a run at its first viewer.
type hopeless struct{ error }

// admit starts the viewers over the ramp, until ctx ends. They run until viewing ends.
func (r *run) admit(ctx, viewing context.Context, viewers *sync.WaitGroup) {
	for i := range r.viewers {
		if !r.awaitTurn(ctx, r.dueAt(i)) {
			return
		}
		v := &r.viewers[i]
		v.run, v.number = r, i
		viewers.Go(func() { v.follow(viewing) })
	}
}

// newRequest returns a request for the topic at a relay.
func (r *run) newRequest(ctx context.Context, at *relay, query url.Values) (*http.Request, error) {
	target := at.base.String() + "/events/" + sse.EscapeTopic(r.Topic) + "?" + query.Encode()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err == nil && r.Token != "" {
		request.Header.Set("Authorization", "Bearer "+r.Token)
	}
	return request, err
}

func (r *run) showProgress(ctx context.Context) {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		s, f := r.survey(time.Now()), r.ledger.faults()
		if ctx.Err() != nil {
			return // the viewers may have been dismissed during the survey
		}
		if r.Surveyed != nil {
			r.Surveyed(s)
		}
		fmt.Fprintf(r.Progress, "%4.0fs  %d connected, %d refused, %d stale; %d deliveries, %d missed, %d doubled, %d gaps\n",
			s.Seconds, s.Connected, s.Refused, s.StaleAtEnd, r.counts.deliveries.Load(), f.missed, f.doubled, r.counts.gaps.Load())
	}
}

// sleep returns false if ctx has ended.
func sleep(ctx context.Context, d time.Duration) bool {
	if d > 0 {
		select {
		case <-ctx.Done():
		case <-time.After(d):
		}
	}
	return ctx.Err() == nil
}

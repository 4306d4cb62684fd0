package feeds

import (
	"context"
	"crypto/rand"
	"time"

	"freshet/cluster"
)

// A probe is one attempt at a feed's origin, which a relay makes for the feed's owner. It outlasts a question, so the
// owner repeats that until the probe has ended.

const probeQuestion cluster.Question[probeRequest, probeResult] = "feed-probe"

const (
	probeAnswerTime = 500 * time.Millisecond // half of what a question may take
	probeKeyBytes   = 16 << 10               // of the keys in a request
)

type probeRequest struct {
	Log    string               `json:"log"`
	ID     string               `json:"id"`
	Within int64                `json:"within"`          // how soon the origin must serve it, in milliseconds; 0 = it must end now
	Keys   []string             `json:"keys,omitempty"`  // for a feed with demand
	Waits  map[string]time.Time `json:"waits,omitempty"` // see origin.Throttle

	Discarded discarded `json:"discarded,omitempty"` // by earlier probes
}

func (r probeRequest) timeLimit() time.Duration {
	return min(time.Duration(r.Within)*time.Millisecond, mostProbeTime)
}

type probeResult struct {
	Outcome string               `json:"outcome"`
	Waits   map[string]time.Time `json:"waits,omitempty"` // set if the probe has got a Retry-After

	Discarded discarded `json:"discarded,omitempty"` // by this probe, and the earlier ones
}

// The outcomes of a probe.
const (
	probeDeclined = "declined" // the origin was not called
	probeRunning  = "running"
	probePassed   = "passed"
	probeFailed   = "failed"
)

// A probeRun is the probe that this relay makes or last made for a feed.
type probeRun struct {
	id     string
	stop   context.CancelFunc
	done   chan struct{}
	result probeResult // valid once done is closed

	endedAt time.Time // valid once done is closed
	isTaken bool      // see takeDiscarded; owned by the pull
}

// askForProbe returns when another relay's probe has ended, or that relay does not answer.
func (f *steadyFeed) askForProbe(ctx context.Context, relay string, keys []string, within time.Duration) probeResult {
	request := probeRequest{Log: f.topic, ID: rand.Text(), Within: within.Milliseconds(), Keys: firstKeys(keys), Waits: f.throttle.Waits()}
	request.Discarded = f.discarded
	ctx, cancel := context.WithTimeout(ctx, within+probeHold+probeAnswerTime)
	defer cancel()
	unanswered := probeResult{Outcome: probeDeclined}
	for ctx.Err() == nil {
		result, err := probeQuestion.Ask(ctx, f.store.node, relay, request)
		switch {
		case err == nil && result.Outcome != probeRunning:
			return result
		case err == nil:
			unanswered.Outcome = probeFailed
		case ctx.Err() == nil && unanswered.Outcome == probeDeclined:
			return unanswered // it is gone, or of an older release
		default:
			cancel()
		}
	}
	// The pull goes on, or another begins. Without an answer, the probe ends by itself.
	_, _ = probeQuestion.Ask(context.WithoutCancel(ctx), f.store.node, relay, probeRequest{Log: f.topic, ID: request.ID})
	return unanswered
}

// firstKeys returns the keys that fit into a request.
func firstKeys(keys []string) []string {
	size := 0
	for i, key := range keys {
		size += len(key) + len(`"",`)
		if size > probeKeyBytes {
			return keys[:i]
		}
	}
	return keys
}

func (f *Feeds) answerProbe(_ context.Context, request probeRequest) (probeResult, error) {
	p := f.probeFor(request)
	if p == nil {
		return probeResult{Outcome: probeDeclined}, nil
	}
	if request.Within <= 0 {
		p.stop()
	}
	select {
	case <-p.done:
		return p.result, nil
	case <-time.After(probeAnswerTime):
		return probeResult{Outcome: probeRunning}, nil
	}
}

// probeFor finds or starts a request's probe. It returns nil if this relay cannot take the feed.
func (f *Feeds) probeFor(request probeRequest) *probeRun {
	feeds := f.configured.Load()
	source := feeds.steady[request.Log]
	if source == nil || f.readyAt.Load() == nil {
		return nil
	}
	feed := f.steadyFeed(request.Log)
	mayStart := request.Within > 0 && feed.standing.mayProbe()

	f.mu.Lock()
	defer f.mu.Unlock()
	last := feed.probe.Load()
	if last != nil && last.id == request.ID {
		return last
	}
	if !mayStart || f.ctx == nil {
		return nil
	}
	ctx, stop := context.WithTimeout(f.ctx, request.timeLimit()+probeHold)
	p := &probeRun{id: request.ID, stop: stop, done: make(chan struct{})}
	feed.probe.Store(p)
	f.pulls.Go(func() {
		defer close(p.done)
		defer stop()
		last.end()
		p.result = feed.runProbe(ctx, feeds.settings[source].feed, source.Client, request)
		p.endedAt = time.Now()
	})
	return p
}

// end returns when the probe has no connection. p can be nil.
func (p *probeRun) end() {
	if p != nil {
		p.stop()
		<-p.done
	}
}

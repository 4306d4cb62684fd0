package feeds

import (
	"context"
	"errors"
	"math"
	"net/http"
	"slices"
	"sync"
	"time"

	"freshet/cmd/freshet/config"
	"freshet/origin"
	"freshet/origin/sse"
)

// A probe is an ordinary pull, with the feed's login, messages and cursor, whose events are discarded. So the
// origin judges it as it would judge this relay.

// probeHold is how long a probe's stream must go on once it works. Providers greet first, and refuse then.
const probeHold = 2500 * time.Millisecond

// errProbePassed is the cause with which a probe's context ends if the origin serves it.
var errProbePassed = errors.New("the probe has passed")

// runProbe makes one attempt at each of the feed's URLs, until one works.
func (f *steadyFeed) runProbe(ctx context.Context, settings config.Feed, client *http.Client, request probeRequest) probeResult {
	source, err := newProbeSource(settings, request.Keys)
	if err != nil {
		f.log.Warn("feed not probed", "error", err)
		return probeResult{Outcome: probeFailed}
	}
	result := probeResult{Outcome: probeFailed}
	source.Client, source.Throttle = client, new(origin.Throttle)
	source.Throttle.Merge(request.Waits)
	source.Throttle.Extended = func() { result.Waits = source.Throttle.Waits() }

	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	sink := &probeSink{stop: stop, isPoll: settings.Poll > 0, discarded: request.Discarded}
	source.Sink, source.Store, source.Log, source.Health = sink, sink, sink, sink.noteHealth
	overdue := time.AfterFunc(request.timeLimit(), sink.stopUnlessServed)
	defer overdue.Stop()
	f.mu.Lock()
	from := f.place.Place
	f.mu.Unlock()
	if err := source.Run(ctx, from); err != nil {
		stop(err)
	}
	stop(errors.New("the origin has ended the feed"))
	if needsGapAfterProbe(source, from) {
		result.Discarded = sink.discarded
	}

	if cause := context.Cause(ctx); cause != errProbePassed {
		f.log.Info("feed probed for the relay that reads it: the origin fails here too", "error", source.Describe(cause))
		return result
	}
	f.log.Info("feed probed for the relay that reads it: the origin works here")
	f.standing.notePassed()
	result.Outcome = probePassed
	return result
}

// newProbeSource returns a source that shares no state with the feed's own.
func newProbeSource(settings config.Feed, keys []string) (*origin.Source, error) {
	source, _, err := newSource(settings, nil)
	if err != nil {
		return nil, err
	}
	source.SnapshotURL, source.SnapshotMapper = "", nil
	source.EventTimeout, source.UnmappedTimeout = 0, 0
	if plan := planOf(source); plan != nil {
		err = plan.Fix(keys)
	}
	return source, err
}

// A probeSink is a Source's Sink, Store and Log, and keeps nothing. It ends the pull at the first verdict.
type probeSink struct {
	stop   context.CancelCauseFunc
	isPoll bool

	discarded discarded // owned by the pull

	mu   sync.Mutex
	hold *time.Timer // runs while the stream works; nil = it does not
}

func (s *probeSink) noteHealth(_ string, failure error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch works := isConnected(failure); {
	case works && s.isPoll:
		s.pass()
	case works && s.hold == nil:
		s.hold = time.AfterFunc(probeHold, s.pass)
	case !works && s.hold != nil:
		s.hold.Stop()
		s.hold = nil
	}
}

// stopUnlessServed keeps a probe that hangs from delaying the owner's next attempt.
func (s *probeSink) stopUnlessServed() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hold == nil {
		s.stop(errors.New("it was not served before the feed's next attempt was due"))
	}
}

func (s *probeSink) pass() { s.stop(errProbePassed) }

func (s *probeSink) AttemptEnded(cause error, wasServed bool) {
	if wasServed {
		cause = errProbePassed
	}
	s.stop(cause)
}

func (s *probeSink) OriginRefused(_ context.Context, cause error, _, _ time.Duration, _ []string) time.Duration {
	s.stop(cause)
	return 0
}

func (*probeSink) Append(_ context.Context, _ string, events []sse.Event) (int, string, error) {
	return len(events), "", nil
}

func (*probeSink) Restate(_ context.Context, _ string, events []sse.Event, _ origin.Restatement) (int, string, error) {
	return len(events), "", nil
}

func (*probeSink) State(context.Context, string, string) (origin.State, error) {
	return origin.State{MaxKeys: math.MaxInt, Log: slices.Values([]sse.Event(nil))}, nil
}

func (*probeSink) Gap(context.Context, string, string, string) error { return nil }
func (*probeSink) End(context.Context, string) error                 { return nil }
func (*probeSink) Topics(context.Context, string, bool) []string     { return nil }
func (*probeSink) Holds(string, sse.Event) bool                      { return false }
func (*probeSink) Newest(string) (string, bool)                      { return "", false }

package origin

import (
	"context"
	"sync/atomic"
	"time"

	"freshet/origin/internal/steady"
)

// A topic's silence is saved each time it has grown by EventTimeout / silenceSteps. So a crash loses at most
// one step, and shorter pauses between events are never saved.
const silenceSteps = 10

// A silenceSaver tells a silenceKeeper how much of a topic's EventTimeout has passed. A nil one ignores commits.
type silenceSaver struct {
	newsAt   atomic.Int64  // when the last commit of new events began, by steady.Now; 0 = none has
	repeated chan struct{} // capacity 1; says that the Log's last event has become an echo or a refresh
}

// noteNews is called before the commit, since the Log has the events before the pull's health learns of them.
func (s *silenceSaver) noteNews() {
	if s != nil {
		s.newsAt.Store(steady.Now())
	}
}

// noteRepeats is called after the commit of events that do not end the silence.
func (s *silenceSaver) noteRepeats() {
	if s == nil {
		return
	}
	select {
	case s.repeated <- struct{}{}:
	default:
	}
}

// startSavingSilence gives the pull a silenceSaver, if it needs one. Call stop when the pull has ended.
func (p *pull) startSavingSilence(ctx context.Context) (stop func()) {
	keeper, timeout := p.source.optional.silence, p.source.EventTimeout
	step := timeout / silenceSteps
	if keeper == nil || step == 0 {
		return func() {}
	}
	p.out.commits.saver = &silenceSaver{repeated: make(chan struct{}, 1)}
	silence := func() time.Duration {
		passed := p.scope.health.Silence()
		if newsAt := p.out.commits.saver.newsAt.Load(); newsAt != 0 {
			passed = min(passed, time.Duration(steady.Now()-newsAt))
		}
		if passed < step {
			return 0
		}
		return passed
	}
	upToTimeout := func() time.Duration { return min(silence(), timeout) } // a frozen topic causes no further writes

	saving, cancel := context.WithCancel(ctx)
	over := make(chan struct{})
	go func() {
		defer close(over)
		keeper.LoadSilence(saving, p.scope.topic, p.scope.health.InheritLate)
		for {
			untilNextStep := step - p.scope.health.Silence()%step
			select {
			case <-saving.Done():
				return
			case <-p.out.commits.saver.repeated:
			case <-time.After(max(untilNextStep, time.Second)):
			}
			keeper.SaveSilence(saving, p.scope.topic, upToTimeout)
		}
	}()
	return func() {
		cancel()
		<-over
		keeper.SaveSilence(context.WithoutCancel(ctx), p.scope.topic, silence)
	}
}

package origin

import (
	"context"
	"time"
)

// A topic's silence is saved each time it has grown by EventTimeout / silenceSteps. So a crash loses at most
// one step, and shorter pauses between events are never saved.
const silenceSteps = 10

// startSavingSilence tells a silenceKeeper how much of a topic's EventTimeout has passed. Call stop when the
// pull has ended.
func (p *pull) startSavingSilence(ctx context.Context) (stop func()) {
	keeper, timeout := p.source.optional.silence, p.source.EventTimeout
	step := timeout / silenceSteps
	if keeper == nil || step == 0 {
		return func() {}
	}
	save := func(ctx context.Context, silence time.Duration) {
		if silence >= step {
			keeper.SaveSilence(ctx, p.topic, silence)
		}
	}
	saving, cancel := context.WithCancel(ctx)
	over := make(chan struct{})
	go func() {
		defer close(over)
		for {
			untilNextStep := step - p.health.Silence()%step
			if sleep(saving, max(untilNextStep, time.Second)) != nil {
				return
			}
			save(saving, min(p.health.Silence(), timeout)) // a frozen topic causes no further writes
		}
	}()
	return func() {
		cancel()
		<-over
		save(context.WithoutCancel(ctx), p.health.Silence())
	}
}

package link

import (
	"testing"
	"time"
)

func TestOnlyAnOverflowBrakesALink(t *testing.T) {
	const queued, rate = 100 * time.Millisecond, 100_000
	for name, c := range map[string]struct {
		sample pathSample
		want   uint64
	}{
		"an overflow":            {pathSample{32, 4, queued, rate}, 60_000},
		"a heavy overflow":       {pathSample{30, 12, queued, rate}, 50_000},
		"loss without a queue":   {pathSample{30, 6, time.Millisecond, rate}, 0},
		"a queue without loss":   {pathSample{30, 0, queued, rate}, 0},
		"1% loss beside a queue": {pathSample{1000, 10, queued, rate}, 0},
		"one lost packet":        {pathSample{5, 1, queued, rate}, 0},
	} {
		var b overflowBrake
		if changed := b.update(c.sample, time.Second); b.limit != c.want || changed != (c.want != 0) {
			t.Errorf("%s: the limit is %d, changed: %v; want %d", name, b.limit, changed, c.want)
		}
	}
}

// The measured rate follows the limit. If the limit followed that, the link would slow down for ever.
func TestABrakeIsReleasedEvenIfLossesGoOn(t *testing.T) {
	var b overflowBrake
	sample := pathSample{queueing: time.Second, rate: 100_000}
	for _, step := range []struct {
		age  time.Duration
		want uint64
	}{{0, 50_000}, {drainFor / 2, 50_000}, {drainFor, 0}} {
		sample.segments += 30
		sample.retransmitted += 10
		b.update(sample, step.age)
		if b.limit != step.want {
			t.Errorf("at %v the limit is %d, want %d", step.age, b.limit, step.want)
		}
		sample.rate = b.limit
	}
}

package netloop

import (
	"testing"
	"time"
)

func TestTheBrakeHoldsOnlyASenderThatOverflowsItsPath(t *testing.T) {
	// In half a second, 100 segments of 1,000 bytes were sent, and half of them arrived.
	overflow := pathSample{
		at: 500 * time.Millisecond, roundTrip: 400 * time.Millisecond, queueing: 100 * time.Millisecond,
		pacingRate: 800_000, bytes: 100_000, segments: 100, retransmitted: 50, delivered: 50,
	}
	for name, change := range map[string]func(*pathSample){
		"loss without a queue":   func(s *pathSample) { s.queueing = time.Millisecond },
		"a queue without loss":   func(s *pathSample) { s.retransmitted = 2 },
		"BBR knows the rate":     func(s *pathSample) { s.pacingRate = 125_000 },
		"the path was stalled":   func(s *pathSample) { s.at = 5 * time.Second },
		"hardly anything passes": func(s *pathSample) { s.delivered = 3 },
	} {
		sample := overflow
		change(&sample)
		if b := new(brake); b.update(pathSample{}, sample) {
			t.Errorf("%s: the limit is %d", name, b.limit)
		}
	}
	var b brake
	if !b.update(pathSample{}, overflow) || b.limit != 90_000 {
		t.Fatalf("the limit is %d, want 90000", b.limit)
	}
	if b.update(overflow, pathSample{at: 5 * time.Second}) {
		t.Error("the limit has ended before BBR can have forgotten its rate")
	}
	if !b.update(overflow, pathSample{at: 6 * time.Second}) || b.limit != 0 {
		t.Errorf("in the end, the limit is %d", b.limit)
	}
}

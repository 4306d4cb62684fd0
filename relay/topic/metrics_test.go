package topic

import (
	"testing"
	"testing/synctest"
	"time"
)

// A delivery is timed from the event's commit, but not the replay of what was there before the subscriber.
func TestDeliveryIsTimed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestSet(t, Config{})
		publishNumbers(t, r, "t", 1, 3)
		s := join(t, r, "t", Start{From: FromOldest})
		stream, _ := pull(s, 1<<20)
		wantScript(t, stream, "open 0", "1", "2", "3")
		if timed, _ := r.Delays(); timed != 0 {
			t.Error("a replay was timed")
		}
		publishNumbers(t, r, "t", 4, 5)
		time.Sleep(40 * time.Millisecond)
		pull(s, 1<<20)
		if timed, seconds := r.Delays(); timed != 1 || seconds != .04 {
			t.Errorf("%d deliveries took %v s, want one of 0.04 s", timed, seconds)
		}
	})
}

// Between two batches only slow readers have deliveries. They must not outweigh the others.
func TestSlowReadersAreTimedInProportion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const viewers, slow, batches = 400, 20, 20
		r := newTestSet(t, Config{})
		publishNumbers(t, r, "t", 1, 1)
		var all []*Subscriber
		for range viewers {
			s := join(t, r, "t", Start{})
			pull(s, 1<<20)
			all = append(all, s)
		}
		for batch := range batches {
			publishNumbers(t, r, "t", batch+2, batch+2)
			for _, s := range all[slow:] {
				pull(s, 1<<20)
			}
			for _, s := range all[:slow] {
				time.Sleep(time.Second)
				pull(s, 1<<20)
			}
		}
		// The bounds are over nine standard deviations away.
		timed, seconds := r.Delays()
		if want := uint64(batches * samplesPerEvent); timed < want/2 || timed > 2*want {
			t.Errorf("%d deliveries were timed, want about %d", timed, want)
		}
		if mean := seconds / float64(timed); mean > 2.5 {
			t.Errorf("the mean delay is %.1f s, want about 0.5 s", mean)
		}
	})
}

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
		timeNext := func() { s.counters().timeNext.Store(true) } // as Run does every second
		timeNext()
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
		publishNumbers(t, r, "t", 6, 6)
		pull(s, 1<<20)
		if timed, _ := r.Delays(); timed != 1 {
			t.Error("more than one was timed in a second")
		}
	})
}

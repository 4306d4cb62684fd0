package ringbuf

import (
	"strings"
	"testing"
	"time"
)

func TestNearsEvictionAtHalfOfAnyLimit(t *testing.T) {
	for _, limits := range []Limits{{Events: 100}, {Bytes: 100_000}, {Age: 100 * time.Second}} {
		r, now := New(limits, Position{Epoch: 1}), time.Now()
		for range 200 {
			now = now.Add(time.Second)
			r.Append(Entry{Body: []byte("data: " + strings.Repeat("x", 980) + "\n"), Commit: now})
		}
		for lag, want := range map[uint64]bool{0: false, 45: false, 55: true, 150: true} {
			if got := r.NearsEviction(CursorAfter(200-lag), now); got != want {
				t.Errorf("%+v, %d events behind: got %v, want %v", limits, lag, got, want)
			}
		}
	}
}

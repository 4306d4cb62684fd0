package views

import (
	"testing"
	"time"

	"freshet/ringbuf"
)

// A view is not owed the evicted events of an older source, even if that has its epochs ahead of the clock.
func TestSourceWithEpochsAheadIsOlderThanTheView(t *testing.T) {
	began := time.Unix(1_800_000_000, 0)
	epoch := uint64(began.AddDate(0, 0, 400).Unix()) << ringbuf.RandomBits
	for first, want := range map[time.Duration]bool{-time.Hour: true, time.Second: false} {
		ring := ringbuf.New(ringbuf.Limits{Events: 1, Keys: 2}, ringbuf.Position{Epoch: epoch})
		ring.Append(ringbuf.Entry{Body: []byte("key: a\ndata: 1\n"), Commit: began.Add(first)})
		ring.Append(ringbuf.Entry{Body: []byte("key: b\ndata: 2\n"), Commit: began.Add(time.Second)})
		if got := existedBefore(ring, began); got != want {
			t.Errorf("with its first event at %v, the source existed before the view: %v, want %v", first, got, want)
		}
	}
}

package ringbuf

import (
	"testing"
	"time"
)

func TestLastEvent(t *testing.T) {
	limits := Limits{Events: 1, Keys: 10}
	r := New(limits, Position{Epoch: 1})
	if last := r.LastEvent(); !last.IsZero() {
		t.Errorf("an empty ring: %v", last)
	}
	value := []byte("key: k\ndata: 1\n")
	r.Append(Entry{Body: []byte("key: j\ndata: 1\n"), Commit: time.Unix(1, 0)})
	r.Append(Entry{Body: value, Commit: time.Unix(1, 0)})
	r.Append(Entry{Body: []byte("data: 2\n"), Commit: time.Unix(2, 0)})
	r.Append(Entry{Body: Removal(value), Expiry: true, Commit: time.Unix(3, 0)})
	r.Append(Entry{Body: Gap{Reason: GapOrigin}.Body(), Commit: time.Unix(4, 0)})
	restored := func(c Checkpoint) *Ring {
		other := New(limits, r.Head())
		other.Restore(c)
		return other
	}
	c := r.Checkpoint(r.Latest())
	if here, there := r.LastEvent().Unix(), restored(c).LastEvent().Unix(); here != 2 || there != 2 {
		t.Errorf("the last event is at %d, and in a copy at %d; want 2", here, there)
	}
	c.LastEvent = 0
	if last := restored(c).LastEvent().Unix(); last != 1 {
		t.Errorf("the last event is at %d, want that of the newest value", last)
	}
}

package repeats

import (
	"fmt"
	"testing"

	"freshet/origin/sse"
)

// The memory of repeats is bounded, and right up to its bound.
func TestRepeatsAreBounded(t *testing.T) {
	r := New()
	never := func() bool { return false }
	event := func(i int) *sse.Event { return &sse.Event{ID: fmt.Sprint(i), Data: []byte("x")} }
	for i := range 3 * Size {
		r.Add("t", event(i))
	}
	if len(r.number) != Size || len(r.ring) != Size {
		t.Fatalf("%d numbers, %d digests", len(r.number), len(r.ring))
	}
	r.Begin()
	if r.Known("t", event(2*Size-1), never) {
		t.Error("an event is known that should be forgotten")
	}
	for i := 2 * Size; i < 3*Size; i++ {
		if !r.Known("t", event(i), never) {
			t.Fatalf("event %d is not known", i)
		}
	}
	if r.Known("t", event(2*Size+5), never) {
		t.Error("an event is known out of order")
	}
	r.Begin()
	if !r.Known("t", event(2*Size+5), never) || r.Known("u", event(2*Size+6), never) {
		t.Error("after begin")
	}
}

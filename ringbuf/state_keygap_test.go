package ringbuf

import "testing"

// A copy has the mark whether it gets the gap as an event or through the checkpoint.
func TestGapOfOneKey(t *testing.T) {
	bodies := [][]byte{
		[]byte("key: a\ndata: 1\n"), []byte("key: b\ndata: 1\n"), Gap{Reason: GapOrigin, Key: new("b")}.Body(),
		[]byte("data: 1\n"), []byte("key: b\ndata: 2\n"),
	}
	build := func(n int) *Ring {
		r := New(Limits{Events: 100, Keys: 10}, Position{Epoch: 1})
		for _, body := range bodies[:n] {
			r.Append(Entry{Body: body})
		}
		return r
	}
	want := func(when string, r *Ring, a, b bool) {
		t.Helper()
		of := func(key string) bool { return r.Outdated(NewKeySet([]string{key}, nil).Filter()) }
		if of("a") != a || of("b") != b || r.Outdated(nil) != (a || b) {
			t.Errorf("%s: a %v, b %v, any %v", when, of("a"), of("b"), r.Outdated(nil))
		}
	}
	copyOf := func(n, upTo int) *Ring {
		r := build(upTo)
		r.Restore(build(n).Checkpoint(CursorAfter(uint64(upTo))))
		for _, body := range bodies[upTo:n] {
			r.Append(Entry{Body: body})
		}
		return r
	}
	want("after the gap", build(4), false, true)
	want("after the update", build(5), false, false)
	want("a copy from before the gap", copyOf(4, 2), false, true)
	want("a copy from after the gap", copyOf(4, 4), true, true)
	want("a copy from after the update", copyOf(5, 5), false, false)
}

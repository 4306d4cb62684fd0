package topic

import (
	"testing"

	"freshet/ringbuf"
)

func limitOf(t *testing.T, lists ...string) (limit Limit) {
	t.Helper()
	for _, list := range lists {
		set, err := ringbuf.ParseKeys([]string{list})
		if err != nil {
			t.Fatal(err)
		}
		limit = append(limit, set)
	}
	return limit
}

func TestMarkDependsOnlyOnTheAllowedKeys(t *testing.T) {
	// Clients carry marks from one release to the next.
	const want = "~k7zv3e81eet"
	for _, limits := range [][]Limit{
		{limitOf(t, "a,fx/*")},
		{limitOf(t, "fx/*", "a", "fx/eur")},
		{limitOf(t, "fx/*,a,a"), nil},
	} {
		if got := markOf(limits); string(got[:]) != want {
			t.Errorf("%v has the mark %s, want %s", limits, got, want)
		}
	}
}

func TestOtherLimitsHaveOtherMarks(t *testing.T) {
	a, b := limitOf(t, "a"), limitOf(t, "b")
	seen := map[limitMark][]Limit{noMark: nil}
	for _, limits := range [][]Limit{
		{a}, {b}, {nil, a}, {a, a}, {a, b}, {b, a},
		{limitOf(t, "")}, {limitOf(t, "*")}, {limitOf(t, "a*")}, {limitOf(t, "ab")}, {limitOf(t, "a,b")},
	} {
		mark := markOf(limits)
		if other, taken := seen[mark]; taken {
			t.Errorf("%v and %v have the mark %q", limits, other, mark)
		}
		seen[mark] = limits
	}
}

// A mark changes nothing about the place in an id, and is accepted only after a place.
func FuzzLimitMark(f *testing.F) {
	for _, id := range []string{"3f-2a", "3f-2a~state", "3f-2a~state.1.2", "3f-2a~end", "3f-2a~7-0", "order-17", "3f-2a~k0123456789", ""} {
		f.Add(id)
	}
	const mark = "~k0d5x81mq4z"
	f.Fuzz(func(t *testing.T, id string) {
		got, want := After(id+mark), afterUnmarked(id)
		if _, err := ringbuf.ParsePlace(want.After); err == nil {
			want.former = formerLimits{limitMark([]byte(mark)), 1}
			want.markedID = id + mark
		} else {
			want = afterUnmarked(id + mark)
		}
		if got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

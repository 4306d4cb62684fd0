//go:build linux

package bench

import (
	"testing"
	"time"
)

func TestLongestPause(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	for _, c := range []struct {
		deliveries []time.Time
		want       time.Duration
	}{
		{[]time.Time{at(1), at(11), at(16), at(19), at(30)}, 5 * time.Second},
		{[]time.Time{at(1), at(17)}, 7 * time.Second},
		{[]time.Time{at(12)}, 8 * time.Second}, // it never goes on
		{nil, 10 * time.Second},
	} {
		if got := longestPause(c.deliveries, at(10), at(20)); got != c.want {
			t.Errorf("%v: %v, want %v", c.deliveries, got, c.want)
		}
	}
}

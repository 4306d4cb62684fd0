//go:build linux

package crowd

import (
	"testing"
	"time"
)

func TestFreshnessKeepsTheLongestStalePeriod(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	var f freshness
	f.doubt(at(1))
	f.prove(at(30), at(35)) // the wait for the first pulse does not count
	f.prove(at(37), at(42)) // the proof had expired
	f.doubt(at(38))         // the connection fails
	f.prove(at(40), at(39)) // a pulse that is too old
	f.doubt(at(41))
	if got := f.staleFor(at(44)); got != 6*time.Second || f.longest != 2*time.Second {
		t.Errorf("stale for %v, and for %v before; want 6s and 2s", got, f.longest)
	}
	f.prove(at(45), at(50))
	if got := f.staleFor(at(46)); got != 0 || f.longest != 7*time.Second {
		t.Errorf("stale for %v, and for %v before; want 0s and 7s", got, f.longest)
	}
}

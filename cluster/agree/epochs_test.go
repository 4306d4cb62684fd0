package agree

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

// A thousand visits a second to empty topics: all new, a thousand that are polled, a few, or one.
func TestEpochsStayNearTheClock(t *testing.T) {
	for _, names := range []int{1 << 30, 1000, 50, 1} {
		r, now := lone(Config{Alone: true})
		drawn := map[uint64]bool{}
		for i := range 30_000 {
			now = now.Add(time.Millisecond)
			r.Tick(now)
			r.Open(now, fmt.Sprint("t", i%names), false)
			r.Close(now, fmt.Sprint("t", i%names), false)
			for _, d := range r.Take().Decisions {
				if o, ok := d.(Ownership); ok && o.Owner {
					if lead := time.UnixMilli(epochTime(o.Epoch)).Sub(now); lead.Abs() > 15*time.Second || drawn[o.Epoch] {
						t.Fatalf("%d names, visit %d: the epoch is %v ahead; drawn before: %v", names, i, lead, drawn[o.Epoch])
					}
					drawn[o.Epoch] = true
				}
			}
		}
		if len(drawn) < min(names, 30_000) {
			t.Errorf("%d names got only %d epochs", names, len(drawn))
		}
	}
}

// No count is forgotten when the counters are full, the clock jumps either way, or counts are far ahead.
func TestEpochCountersNeverGoBack(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var c epochCounters
	now, seen := uint64(1_800_000_000), map[uint32]uint64{}
	for i := range 200_000 {
		salt := random.Uint32N(3 * maxCounters)
		if c.count(salt) < seen[salt] || len(c.leads) > maxCounters {
			t.Fatalf("step %d: count %d after %d, with %d counters", i, c.count(salt), seen[salt], len(c.leads))
		}
		if i%20_000 == 0 {
			now += random.Uint64N(200) - 80
		}
		seen[salt] = max(c.count(salt)+1, now)
		if i == 150_000 {
			seen[salt] += uint64(farAhead.Seconds())
		}
		c.see(salt, seen[salt], now)
	}
}

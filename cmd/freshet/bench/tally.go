//go:build linux

package bench

import (
	"math"
	"sync"
	"time"
)

// The kinds of streams.
const (
	plainStream = iota
	otherStream // compressed, or with a login
	streamKinds // how many there are
)

// A tally has the counts of the subscribers of some connections.
type tally struct {
	mu    sync.Mutex // guards kinds
	kinds [streamKinds]counts
}

type counts struct {
	opened    uint64 // streams whose first block has come
	delivered uint64 // events
	lost      uint64 // events that were skipped
	doubled   uint64 // events that came again
	gaps      uint64 // freshet.gap events
	moved     uint64 // streams that the relay ended, and that were opened again
	foreign   uint64 // events that this run did not publish
	bytes     uint64 // of the streams, as they came
	latency   histogram
}

func (c *counts) add(o *counts) {
	c.opened += o.opened
	c.delivered += o.delivered
	c.lost += o.lost
	c.doubled += o.doubled
	c.gaps += o.gaps
	c.moved += o.moved
	c.foreign += o.foreign
	c.bytes += o.bytes
	for i, n := range o.latency {
		c.latency[i] += n
	}
}

// A histogram counts durations. Each power of two nanoseconds has 32 buckets.
type histogram [41 * 32]uint64 // up to half an hour

const bucketBits = 52 - 5 // of a float64's mantissa: those that do not count

func (h *histogram) record(d time.Duration) {
	h[min(math.Float64bits(float64(max(d, 1)))>>bucketBits-1023<<5, uint64(len(h)-1))]++
}

// quantile returns a duration that the part q of all durations does not exceed. It is at most 1/32 too long.
func (h *histogram) quantile(q float64) time.Duration {
	var all, seen uint64
	for _, n := range h {
		all += n
	}
	for i, n := range h {
		if seen += n; seen > 0 && float64(seen) >= q*float64(all) {
			return time.Duration(math.Float64frombits(uint64(i+1+1023<<5) << bucketBits))
		}
	}
	return 0
}

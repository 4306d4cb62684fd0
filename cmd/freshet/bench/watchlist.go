//go:build linux

package bench

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// A watchlist makes the streams of a load with one topic filter by key. Event n has the key n modulo
// Load.Keys, and a stream's keys are evenly spaced, so it expects every stride-th event.
type watchlist struct {
	keys  int // of each stream; divides Load.Keys; 0 = no filter
	quiet int // further keys in the state, which never change
}

// Rows with which other rows are compared. Both have the same events and deliveries a second.
const (
	unfiltered = "watchlist baseline: 2,000 TLS viewers of a whole topic of 50 keys, 100 topics"
	filtered   = "watchlist: 2,000 TLS viewers of 50 keys of 5,000"
)

var watchSettings = []string{"topics.keys=100000", "topics.bytes=64MiB", "topics.events=20000"}

func watching(l Load, quiet int) Load {
	l.Keys, l.Rate, l.watch = 5000, 2000, watchlist{50, quiet}
	return l
}

func (r *run) stride() int { return r.Keys / r.watch.keys }

// filter returns the keys of a stream, and makes its subscriber expect their events.
func (r *run) filter(stream int, s *subscriber) string {
	first := 1 + stream%r.stride()
	s.next, s.others = uint64(first), uint64(r.stride()-1)
	keys := make([]string, r.watch.keys)
	for i := range keys {
		keys[i] = strconv.Itoa((first + i*r.stride()) % r.Keys)
	}
	return strings.Join(keys, ",")
}

func (r *run) expectedMatches(streams int) (deliveries uint64) {
	stride := uint64(r.stride())
	for stream := range uint64(streams) {
		deliveries += (r.publisher.sent[0] + stride - 1 - stream%stride) / stride
	}
	return deliveries
}

func (r *run) publishQuietKeys() error {
	if r.watch.quiet == 0 {
		return nil
	}
	var events bytes.Buffer
	for i := range r.watch.quiet {
		fmt.Fprintf(&events, "key: %d\ndata: %s\n\n", r.Keys+i, appendData(nil, 0, 0, r.Size))
	}
	return r.publisher.post(0, &events)
}

// cpuAgainst compares the CPU time of a delivery with that in the named row.
func cpuAgainst(name string, limit float64) judge {
	return func(ctx context.Context, s *Suite, r *Result) (verdict, error) {
		other := s.found[name]
		if other == nil {
			return delivered(ctx, s, r)
		}
		ratio := r.ServerCPU / other.ServerCPU
		measured := fmt.Sprintf("%.2f us a delivery = %.2fx the row above, p99 %s", r.ServerCPU, ratio, human(r.LatencyP99))
		return verdict{measured, fmt.Sprintf("<= %.1fx", limit), ratio <= limit}, nil
	}
}

// filterCost compares CPU time and heap with those of unfiltered streams.
func filterCost(cpu, kib float64) judge {
	return func(ctx context.Context, s *Suite, r *Result) (verdict, error) {
		v, err := cpuAgainst(unfiltered, cpu)(ctx, s, r)
		if plain := s.found[unfiltered]; plain != nil {
			more := (r.HeapPerSubscriber - plain.HeapPerSubscriber) / 1024
			v.measured += fmt.Sprintf(", %.2f KiB more heap a stream", more)
			v.aim += fmt.Sprintf(", <= %.0f KiB", kib)
			v.reached = v.reached && more <= kib
		}
		return v, err
	}
}

// writeASecond counts the writes to a paced viewer. The first interval has one at each end.
func writeASecond(_ context.Context, _ *Suite, r *Result) (verdict, error) {
	if r.writing > 2*(r.load.Duration+Default.Warmup) { // a starved relay writes rarely, whatever the pace
		return verdict{fmt.Sprintf("not measured: the run fell behind, and took %v", r.writing.Round(time.Second)), "<= 1", false}, nil
	}
	rate := (r.writes - 1) / r.writing.Seconds()
	return verdict{fmt.Sprintf("%.2f writes a viewer and second, %.2f us a delivery", rate, r.ServerCPU), "<= 1", rate <= 1}, nil
}

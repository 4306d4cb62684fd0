//go:build linux

package bench

import (
	"cmp"
	"context"
	"fmt"
	"time"
)

// A Form has the costs of one kind of stream, in a run with Load.Pair.
type Form struct {
	Delivered  uint64  `json:"delivered"`
	ServerCPU  float64 `json:"server_cpu_us_per_delivery,omitempty"`
	Bytes      float64 `json:"bytes_per_delivery"`
	LatencyP50 float64 `json:"latency_p50_us"`
	LatencyP99 float64 `json:"latency_p99_us"`
}

func (f *Form) String() string {
	return fmt.Sprintf("%.3f us of server CPU a delivery, %.0f bytes, p50 %s  p99 %s", f.ServerCPU, f.Bytes, human(f.LatencyP50), human(f.LatencyP99))
}

// pair compares plain streams with others, which are compressed or have a login, on the same connections. Each kind has
// a topic, whose number is that of the kind. The topics get events in turn, so that other work of the machine affects
// both kinds equally:
//
//	plain, other, other, plain, plain, other, other, plain
//
// An event is sent only when all subscribers have the previous one. Otherwise a slow kind would get two events in one
// write, and its cost would seem lower.
func (r *run) pair(ctx context.Context) (*Result, error) {
	if err := r.subscribe(ctx); err != nil {
		return nil, err
	}
	if err := r.rest(ctx); err != nil {
		return nil, err
	}
	publish := func(topic int, duration time.Duration) error {
		err := r.eachBurst(ctx, duration, func(time.Time) error {
			if err := r.complete(ctx); err != nil {
				return err
			}
			return r.publisher.send(topic, time.Now(), r.Burst)
		})
		return cmp.Or(err, r.complete(ctx))
	}
	for topic := range streamKinds {
		const untilCompressed = 30 // events: a gzip stream begins with uncompressed ones
		if err := r.publisher.send(topic, time.Now(), untilCompressed); err != nil {
			return nil, err
		}
		if err := publish(topic, r.Warmup); err != nil {
			return nil, err
		}
	}
	before := r.countKinds()
	var cpu [streamKinds]time.Duration
	result, err := r.measure(ctx, func() error {
		const turns = 4
		for i := range streamKinds * turns {
			topic := (i + 1) / 2 % streamKinds
			began := cpuOf(r.ServerPID)
			if err := publish(topic, r.Duration/turns); err != nil {
				return err
			}
			cpu[topic] += cpuOf(r.ServerPID) - began
		}
		return nil
	})
	if result == nil {
		return nil, err
	}
	after := r.countKinds()
	form := func(kind int) *Form {
		delivered := float64(after[kind].delivered - before[kind].delivered)
		return &Form{
			Delivered: uint64(delivered), ServerCPU: microseconds(cpu[kind]) / delivered, Bytes: float64(after[kind].bytes-before[kind].bytes) / delivered,
			LatencyP50: microseconds(after[kind].latency.quantile(0.50)), LatencyP99: microseconds(after[kind].latency.quantile(0.99)),
		}
	}
	result.Identity = form(plainStream)
	if r.Login != "" {
		result.Login = form(otherStream)
	} else {
		result.Gzip = form(otherStream)
	}
	return result, err
}

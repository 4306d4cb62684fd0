//go:build linux

package bench

import (
	"context"
	"time"

	"freshet/cmd/freshet/admin"
	"freshet/cmd/freshet/internal/measure"
)

// memory has sizes of the relay's memory, in bytes. 0 = unknown.
type memory struct {
	resident int64
	heap     int64  // after a garbage collection, with stacks
	gzip     int64  // the part of the heap that compress.memory limits
	refused  uint64 // events that were not compressed because of that limit
	writes   uint64 // to sockets, so far
	at       time.Time
}

// memory measures the relay's process, and asks its admin listener, if the load has them.
func (r *run) memory(ctx context.Context) (m memory, err error) {
	m.resident, _ = measure.Memory(r.ServerPID, "status", "VmRSS") // 0 without the process
	if r.AdminURL == "" {
		return m, nil
	}
	for range 2 { // the first collection does not free what finalizers and pools keep
		if err := admin.Get(ctx, r.AdminURL, "/debug/pprof/heap?gc=1", nil); err != nil {
			return m, err
		}
	}
	metrics, err := admin.Metrics(ctx, r.AdminURL)
	m.heap = int64(metrics["go_memstats_heap_alloc_bytes"] + metrics["go_memstats_stack_inuse_bytes"])
	m.gzip = int64(metrics["freshet_relay_gzip_memory_bytes"])
	m.refused = uint64(metrics["freshet_relay_gzip_refused_total"])
	m.writes, m.at = uint64(metrics["freshet_relay_writes_total"]), time.Now()
	return m, err
}

// cpuOf returns the CPU time that a process has used; 0: there is no such process.
func cpuOf(pid int) (used time.Duration) {
	if pid > 0 { // the clock of 0 is that of this process
		used, _ = measure.CPUTime(pid)
	}
	return used
}

//go:build linux

package bench

import (
	"bytes"
	"context"
	"fmt"
	"freshet/cmd/freshet/admin"
	"os"
	"strconv"
	"time"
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
	m.resident = residentOf(r.ServerPID)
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

// cpuOf returns the CPU time that a process has used, in user and kernel mode.
func cpuOf(pid int) time.Duration {
	const utime, stime = 11, 12
	const tick = 10 * time.Millisecond // the kernel's USER_HZ is 100 on every Linux that Go runs on
	return time.Duration(stat(pid, utime)+stat(pid, stime)) * tick
}

// residentOf returns a process's memory in bytes.
func residentOf(pid int) int64 {
	const rss = 21
	return stat(pid, rss) * int64(os.Getpagesize())
}

// stat reads a field of /proc/PID/stat (proc_pid_stat(5)), counted from the process's state; 0: there is no such process.
func stat(pid, field int) int64 {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	fields := bytes.Fields(text[bytes.LastIndexByte(text, ')')+1:]) // the command's name before it can contain spaces
	if field >= len(fields) {
		return 0
	}
	value, _ := strconv.ParseInt(string(fields[field]), 10, 64)
	return value
}

// Package cpu says how much processor time this process may use.
package cpu

import (
	"io/fs"
	"math"
	"os"
	"path"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// Cores returns the seconds of processor time per second. GOMAXPROCS alone overstates them in a
// small container: Go rounds a quota up, and to at least two.
func Cores() float64 { return min(float64(runtime.GOMAXPROCS(0)), ownQuota.current()) }

var ownQuota = quotaCache{root: os.DirFS("/")}

// quotaLasts is how long a quota is used before it is read again. A running container can be resized.
const quotaLasts = 5 * time.Second

// A quotaCache spares most callers the reading of files.
type quotaCache struct {
	root fs.FS
	last atomic.Pointer[reading] // nil = none yet
}

type reading struct {
	cores float64
	at    time.Time
}

func (c *quotaCache) current() float64 {
	last := c.last.Load()
	if last == nil || time.Since(last.at).Abs() >= quotaLasts {
		last = &reading{quota(c.root), time.Now()}
		c.last.Store(last)
	}
	return last.cores
}

// quota returns the lowest quota of the process's control groups in cores, or infinity.
func quota(root fs.FS) float64 {
	read := func(name ...string) string {
		text, _ := fs.ReadFile(root, path.Join(name...)) // a missing file sets no limit
		return string(text)
	}
	lowest := math.Inf(1)
	for line := range strings.Lines(read("proc/self/cgroup")) {
		// See cgroups(7): "0::/system.slice/freshet.service", or in version 1 "4:cpu,cpuacct:/docker/4f1c".
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(line, ":")
		// In a container, the path can be the one outside, while the group itself is the root.
		for at := path.Join("/", group); ; at = path.Dir(at) {
			if controllers == "" {
				lowest = min(lowest, parseQuota(read("sys/fs/cgroup", at, "cpu.max")))
			} else if strings.Contains(","+controllers+",", ",cpu,") {
				dir := path.Join("sys/fs/cgroup/cpu", at)
				lowest = min(lowest, parseQuota(read(dir, "cpu.cfs_quota_us")+" "+read(dir, "cpu.cfs_period_us")))
			}
			if at == "/" {
				break
			}
		}
	}
	return lowest
}

// parseQuota divides a quota by its period. "max" and -1 are no limit.
func parseQuota(text string) float64 {
	fields := strings.Fields(text)
	if len(fields) != 2 {
		return math.Inf(1)
	}
	allowed, _ := strconv.ParseUint(fields[0], 10, 64) // 0 after an error
	period, _ := strconv.ParseUint(fields[1], 10, 64)
	if allowed == 0 || period == 0 {
		return math.Inf(1)
	}
	return float64(allowed) / float64(period)
}

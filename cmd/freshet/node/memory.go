package node

import (
	"freshet/cmd/freshet/config"
	"io/fs"
	"math"
	"os"
	"path"
	"runtime/debug"
	"strconv"
	"strings"
)

// collectAt is the percentage of the live heap that garbage can reach before it is collected. A relay's heap is mostly
// subscribers and rings, which stay, and deliveries allocate nothing. So half of Go's default of 100 costs little, and
// saves a quarter of the memory.
const collectAt = 50

// tuneMemory sets the limits of Go's garbage collector. GOGC and GOMEMLIMIT in the environment win.
func tuneMemory(environ []string) {
	if percent, _ := config.Lookup(environ, "GOGC"); percent == "" {
		startGCTuning()
	}
	if limit, _ := config.Lookup(environ, "GOMEMLIMIT"); limit == "" {
		keepWithinMemory(os.DirFS("/"))
	}
}

// keepWithinMemory makes Go collect garbage more often before this process reaches the memory limit of its container or
// service, where the system would kill it. A tenth is reserved for memory that Go does not count, such as the buffers
// of sockets.
func keepWithinMemory(root fs.FS) {
	if limit := memoryLimit(root); limit < math.MaxInt64 {
		debug.SetMemoryLimit(limit - limit/10)
	}
}

// memoryLimit returns the lowest memory limit of the process's control groups in bytes, or math.MaxInt64 if there is
// none.
func memoryLimit(root fs.FS) int64 {
	limit := int64(math.MaxInt64)
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // without this file there are no control groups
	for line := range strings.Lines(string(groups)) {
		// See cgroups(7): "0::/system.slice/freshet.service", or with version 1 "9:memory:/docker/4f1c".
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(line, ":")
		mount, file := "sys/fs/cgroup", "memory.max"
		switch controllers {
		case "":
		case "memory":
			mount, file = "sys/fs/cgroup/memory", "memory.limit_in_bytes"
		default:
			continue
		}
		// In a container, this path can be the one outside the container, while the group itself is the root.
		for at := path.Join("/", group); ; at = path.Dir(at) {
			if text, err := fs.ReadFile(root, path.Join(mount, at, file)); err == nil {
				if bytes, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil { // otherwise it is "max": no limit
					limit = min(limit, bytes)
				}
			}
			if at == "/" {
				break
			}
		}
	}
	if limit > 1<<60 { // in version 1, this means no limit
		return math.MaxInt64
	}
	return limit
}

package node

import (
	"io/fs"
	"os"
	"runtime/debug"

	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/memlimit"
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
// service, where the system would kill it.
func keepWithinMemory(root fs.FS) {
	if limit := memlimit.OfContainer(root); limit != memlimit.None {
		debug.SetMemoryLimit(limit)
	}
}

package node

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

// minGarbage is how many bytes may be allocated between two collections, however small the heap.
// At collectAt alone, a relay with a few MiB live would collect every few hundred requests.
const minGarbage = 8 << 20

// gcPercent returns the GOGC value for so many bytes of live heap and stacks.
func gcPercent(live uint64) int {
	const minHeap = 4 << 20 // the runtime scales its minimum heap, too
	return max(collectAt, int(100*minGarbage/max(live, minHeap)))
}

var startGCTuning = sync.OnceFunc(func() { retuneGC(0) })

// retuneGC sets GOGC now and after every collection. A memory limit still takes precedence.
func retuneGC(previous int) {
	sizes := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}}
	metrics.Read(sizes)
	percent := gcPercent(sizes[0].Value.Uint64() + sizes[1].Value.Uint64())
	if percent != previous {
		debug.SetGCPercent(percent)
	}
	runtime.AddCleanup(new(*byte), retuneGC, percent)
}

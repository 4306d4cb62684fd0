package relay

import (
	"math"
	"testing"
	"testing/fstest"
)

func TestMemoryOf(t *testing.T) {
	const meminfo = "MemTotal:        2048000 kB\nMemFree:          123 kB\n"
	if got := memoryOf(fstest.MapFS{"proc/meminfo": &fstest.MapFile{Data: []byte(meminfo)}}); got != 2048000<<10 {
		t.Errorf("a machine has %d bytes, want %d", got, 2048000<<10)
	}
	if got := memoryOf(fstest.MapFS{}); got != math.MaxInt64 {
		t.Errorf("where nothing tells it there are %d bytes, want the most that there can be", got)
	}
}

func TestDefaultHandshakes(t *testing.T) {
	for _, c := range []struct {
		cores             float64
		connections, want int
	}{{0.5, 1e6, 512}, {2, 1e6, 512}, {64, 1e6, 32256}, {64, 20000, 5000}, {64, 100, 512}} {
		if got := defaultHandshakes(c.cores, c.connections, 64<<20); got != c.want {
			t.Errorf("%v cores, %d connections: %d handshakes, want %d", c.cores, c.connections, got, c.want)
		}
	}
}

func TestDefaultHandshakesFollowMemory(t *testing.T) {
	for _, c := range []struct {
		memory            int64
		connections, want int
	}{{2 << 30, 1e6, 4096}, {8 << 30, 150000, 16384}, {24 << 30, 20000, 20000}, {math.MaxInt64, 10000, 10000}} {
		if got := defaultHandshakes(1, c.connections, c.memory); got != c.want {
			t.Errorf("%d bytes, %d connections: %d handshakes, want %d", c.memory, c.connections, got, c.want)
		}
	}
}

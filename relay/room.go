package relay

import (
	"fmt"
	"io/fs"
	"math"
	"os"
	"runtime/debug"

	"freshet/relay/internal/quicpolicy"
	"freshet/relay/push"
)

const (
	// fallbackConnections is the number of connections if the system does not tell its limit of open files.
	fallbackConnections = 10_000
	// connectionMemory is how many bytes of memory the relay plans for each connection. One over HTTP/3 takes two
	// thirds of it, one over TCP a tenth.
	connectionMemory = 128 << 10
)

// Room returns for how many connections this process has room, and which resource limits them.
func Room() (connections int, scarce string) { return roomAt(connectionMemory) }

// RoomOverTCP is Room for a relay without Config.InviteAll, which keeps clients on TCP if its memory requires that.
func RoomOverTCP() (connections int, scarce string) { return roomAt(quicpolicy.LeastMemory) }

func roomAt(bytesEach int64) (connections int, scarce string) {
	files, memory := int64(connectionsFromDescriptors()), memoryOfProcess()/bytesEach
	if files <= memory {
		return int(files), "open files (ulimit -n, or LimitNOFILE of a systemd unit)"
	}
	return int(max(1, memory)), "memory"
}

// memoryPerHandshake is the memory for which the default allows one handshake, which takes about a tenth of it.
const memoryPerHandshake = 512 << 10

// defaultHandshakes follows the memory, since a handshake needs no CPU while it waits for its client.
func defaultHandshakes(cores float64, connections int, memory int64) int {
	fit := min(memory/memoryPerHandshake, int64(connections))
	return max(int(fit), handshakesOfCores(cores, connections))
}

// handshakesOfCores returns how many handshakes keep the processors busy on a good network. A core
// does about 1,700 a second, so 512 last it for a round trip of 300 ms.
func handshakesOfCores(cores float64, connections int) int {
	perCore := push.Defaults.Handshakes
	return max(perCore, min(int(float64(perCore)*(cores-1)), connections/4))
}

// memoryOfProcess returns how many bytes of memory this process can use: the machine's, or GOMEMLIMIT, which should be
// set in a container.
func memoryOfProcess() int64 { return min(memoryOf(os.DirFS("/")), debug.SetMemoryLimit(-1)) }

// memoryOf returns how many bytes of memory a Linux system has, and math.MaxInt64 for other systems.
func memoryOf(root fs.FS) int64 {
	if text, err := fs.ReadFile(root, "proc/meminfo"); err == nil {
		var total int64
		if _, err := fmt.Sscanf(string(text), "MemTotal: %d kB", &total); err == nil {
			return total << 10
		}
	}
	return math.MaxInt64
}

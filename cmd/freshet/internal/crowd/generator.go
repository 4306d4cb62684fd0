//go:build linux

package crowd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync"
	"syscall"
	"time"

	"freshet/cmd/freshet/internal/measure"
)

const (
	busyPart   = 0.9 // of all cores, over a second
	probeEvery = 100 * time.Millisecond
	longStall  = 500 * time.Millisecond
)

// A generator notices when this process, and not a relay, limits the run.
type generator struct {
	mu          sync.Mutex // guards what follows
	busySeconds int
	stall       time.Duration // the longest delay of a timer
	delay       time.Duration // the longest by which a viewer has connected late
	laggedAt    time.Time     // when either last was a longStall
	shortages   map[string]int
}

// shortages are the errors by which this machine refuses a connection, and what it lacks then.
var shortages = map[syscall.Errno]string{
	syscall.EMFILE:        "open files (ulimit -n)",
	syscall.ENFILE:        "open files (fs.file-max)",
	syscall.EADDRNOTAVAIL: "ports (net.ipv4.ip_local_port_range)",
	syscall.EADDRINUSE:    "ports (net.ipv4.ip_local_port_range)",
	syscall.ENOBUFS:       "socket memory",
}

// shortageOf returns what this machine has run out of; "" = err has another cause.
func shortageOf(err error) string {
	errno, _ := errors.AsType[syscall.Errno](err)
	return shortages[errno]
}

func isLocal(err error) bool { return shortageOf(err) != "" }

func (g *generator) countShortage(resource string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.shortages == nil {
		g.shortages = map[string]int{}
	}
	g.shortages[resource]++
}

func (g *generator) noteDelay(d time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.delay = max(g.delay, d)
	if d >= longStall {
		g.laggedAt = time.Now()
	}
}

func (g *generator) noteStall(d time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.stall = max(g.stall, d)
	if d >= longStall {
		g.laggedAt = time.Now()
	}
}

func (g *generator) hasLaggedWithin(period time.Duration) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return time.Since(g.laggedAt) < period
}

// watch samples the use of CPU, and how late timers fire, until ctx ends.
func (g *generator) watch(ctx context.Context) {
	cpuTime := func() time.Duration {
		used, _ := measure.CPUTime(os.Getpid()) // a process can read its own clock
		return used
	}
	sampledAt, used := time.Now(), cpuTime()
	for began := time.Now(); sleep(ctx, probeEvery); began = time.Now() {
		g.noteStall(time.Since(began) - probeEvery)
		g.mu.Lock()
		if elapsed := time.Since(sampledAt); elapsed >= time.Second {
			available := elapsed.Seconds() * float64(runtime.GOMAXPROCS(0))
			if (cpuTime() - used).Seconds() >= busyPart*available {
				g.busySeconds += int(elapsed.Seconds())
			}
			sampledAt, used = time.Now(), cpuTime()
		}
		g.mu.Unlock()
	}
}

// limits describes each way in which the generator was the limit.
func (g *generator) limits() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	list := []string{}
	for resource, n := range g.shortages {
		list = append(list, fmt.Sprintf("%d attempts failed because it ran out of %s", n, resource))
	}
	if g.busySeconds > 0 {
		list = append(list, fmt.Sprintf("it used all of its CPU for %d s", g.busySeconds))
	}
	if g.stall >= longStall {
		list = append(list, fmt.Sprintf("it waited for CPU for up to %v", g.stall.Round(10*time.Millisecond)))
	}
	if g.delay >= longStall {
		list = append(list, fmt.Sprintf("it let viewers connect up to %v late", g.delay.Round(10*time.Millisecond)))
	}
	return list
}

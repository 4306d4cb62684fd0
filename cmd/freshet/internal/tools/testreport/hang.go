package main

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"freshet/cmd/freshet/internal/measure"
)

// hangLimit is over three times what the longest test takes on two busy cores.
const hangLimit = 20 * time.Minute

// A watchdog notices that tests are running, but that none has started or ended for a while.
// The -timeout of "go test" cannot do that: it must allow for a whole package on a slow machine.
type watchdog struct {
	limit  time.Duration
	onHang func(running []string)
	timer  *time.Timer

	mu      sync.Mutex
	running map[testName]bool // without the tests that wait for their turn in t.Parallel
}

// A testName without a test stands for the package's own start and end, such as TestMain.
type testName struct{ pkg, test string }

func newWatchdog(limit time.Duration, onHang func(running []string)) *watchdog {
	w := &watchdog{limit: limit, onHang: onHang, running: map[testName]bool{}}
	w.timer = time.AfterFunc(limit, w.expire)
	return w
}

func (w *watchdog) stop() { w.timer.Stop() }

func (w *watchdog) add(e event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	name := testName{e.Package, e.Test}
	switch e.Action {
	case "start", "run", "cont":
		w.running[name] = true
	case "pause", "pass", "fail", "skip":
		delete(w.running, name)
		if e.Test == "" { // a crash leaves tests without a result
			maps.DeleteFunc(w.running, func(n testName, _ bool) bool { return n.pkg == e.Package })
		}
	default:
		if !result.MatchString(e.Output) {
			return // other output is no progress: a test can log while it hangs
		}
		delete(w.running, name)
	}
	w.timer.Reset(w.limit)
}

func (w *watchdog) expire() {
	w.mu.Lock()
	defer w.mu.Unlock()
	var names []string
	for name := range w.running {
		names = append(names, strings.TrimSpace(name.pkg+" "+name.test))
	}
	if len(names) == 0 {
		return // the compiler is at work
	}
	slices.Sort(names)
	w.onHang(names)
}

// quitChildren makes the test binaries that a go command has started print their stacks and exit.
// Without /proc it does nothing, and they run until their -timeout.
func quitChildren(parent int) {
	for _, pid := range measure.ChildrenOf(parent) {
		_ = syscall.Kill(pid, syscall.SIGQUIT) // it may have ended meanwhile
	}
}

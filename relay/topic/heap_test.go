package topic

import (
	"os"
	"os/exec"
	"runtime"
	"testing"
	"testing/synctest"
)

// heap returns the bytes that are in use. Garbage made during a collection survives it, so heap
// repeats while the timers of topics are firing.
func heap() int {
	runtime.GC() // the next one frees what finalizers held
	var before, after runtime.MemStats
	for range 100 {
		runtime.ReadMemStats(&before)
		runtime.GC()
		if runtime.ReadMemStats(&after); after.TotalAlloc-before.TotalAlloc < 64<<10 {
			break
		}
	}
	return int(after.HeapAlloc)
}

// runIsolated runs the body of a top-level test that measures the heap. It gets a process of its
// own, because what earlier tests have left is freed at any time, and would hide a growth. It runs
// in virtual time, so that the machine's speed does not decide which timers have fired.
func runIsolated(t *testing.T, test func(*testing.T)) {
	const variable = "ISOLATED_TEST"
	if os.Getenv(variable) == t.Name() {
		synctest.Test(t, test)
		return
	}
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=10m")
	child.Env = append(os.Environ(), variable+"="+t.Name())
	output, err := child.CombinedOutput()
	t.Logf("%s", output)
	if err != nil {
		t.Fatal(err)
	}
}

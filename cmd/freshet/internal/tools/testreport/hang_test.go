package main

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestWatchdogNamesOnlyWhatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hangs := make(chan []string, 10)
		w := newWatchdog(hangLimit, func(running []string) { hangs <- running })
		defer w.stop()

		time.Sleep(2 * hangLimit) // compiling
		for _, e := range []event{
			{Action: "start", Package: "crashed"},
			{Action: "run", Package: "crashed", Test: "TestExits"},
			{Action: "fail", Package: "crashed"},
			{Action: "start", Package: "p"},
			{Action: "run", Package: "p", Test: "TestPasses"},
			{Action: "pass", Package: "p", Test: "TestPasses"},
			{Action: "run", Package: "p", Test: "TestQueued"},
			{Action: "pause", Package: "p", Test: "TestQueued"},
			{Action: "run", Package: "p", Test: "TestHangs"},
			{Action: "pause", Package: "p", Test: "TestHangs"},
			{Action: "cont", Package: "p", Test: "TestHangs"},
		} {
			w.add(e)
			time.Sleep(hangLimit - time.Second)
		}
		if len(hangs) > 0 {
			t.Fatalf("a slow run was reported as a hang of %q", <-hangs)
		}

		w.add(event{Action: "output", Package: "p", Test: "TestHangs"})
		time.Sleep(2 * time.Second)
		if len(hangs) != 1 {
			t.Fatalf("got %d reports, want 1", len(hangs))
		}
		if got, want := <-hangs, []string{"p", "p TestHangs"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// Beside a parallel test that hangs, "go test" holds back the last result, and adds the stacks to that test's output.
func TestHangAfterAnotherTestHasPassed(t *testing.T) {
	var out strings.Builder
	var running []string
	r := newReport(&out, false)
	w := newWatchdog(hangLimit, func(names []string) { running = names })
	defer w.stop()
	add := func(action, test, output string) {
		e := event{Action: action, Package: "p", Test: test, Output: output}
		w.add(e)
		r.add(e)
	}

	add("run", "TestHangs", "")
	add("run", "TestPasses", "")
	add("output", "TestPasses", "--- PASS: TestPasses (0.00s)\n")
	w.expire()
	if want := []string{"p TestHangs"}; !slices.Equal(running, want) {
		t.Errorf("got %q, want %q", running, want)
	}

	add("output", "TestPasses", "SIGQUIT: quit\n")
	add("pass", "TestPasses", "")
	add("fail", "", "")
	if got, want := out.String(), "SIGQUIT: quit\n"; got != want {
		t.Errorf("printed %q, want %q", got, want)
	}
}

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const sample = "freshet/cmd/freshet/internal/tools/testreport/testdata/sample"

func writeList(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "skips.txt")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// The events are those of the installed Go, so a change of their format shows here.
func TestRun(t *testing.T) {
	const skip = sample + " TestSkips/inner: no device"
	for _, c := range []struct {
		name, tests, list, expect string
		printed, problem          string // no problem: the run passes
		short                     bool
	}{
		{name: "pass", tests: "Passes", list: "# empty", expect: "TestPasses", printed: "ok  \t" + sample},
		{name: "failure", tests: "Passes|Fails", printed: "got 1, want 2", problem: "failed: " + sample + " TestFails/inner"},
		{name: "crash", tests: "Exits", printed: "last words", problem: "failed: " + sample},
		{name: "silent crash", tests: "Vanishes", printed: "TestVanishes did not finish", problem: "failed: " + sample},
		{name: "skip without a list", tests: "Skips", printed: skip},
		{name: "listed skip", tests: "Skips", list: "# A reason.\n" + sample + " .*: no device", printed: skip},
		{name: "unlisted skip", tests: "Skips", list: "# empty", problem: skip},
		{name: "skip for another reason", tests: "Skips", list: "# A reason.\n.* TestSkips/inner: looking", problem: skip},
		{name: "expected test left out", tests: "Passes", expect: "TestPasses TestSkips", problem: "did not run: TestSkips"},
		{name: "slow test in the quick tier", tests: "Slow", list: "# empty", short: true, printed: "Left out: 1, each because it takes long."},
		{name: "slow test in the full run", tests: "Slow", list: "# empty", problem: "TestSlow: takes long"},
		{name: "other skip in the quick tier", tests: "Skips", list: "# empty", short: true, problem: skip},
		{name: "no test", tests: "Renamed", problem: "no test ran"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var list string
			if c.list != "" {
				list = writeList(t, c.list)
			}
			var out strings.Builder
			err := run(&out, options{list, strings.Fields(c.expect), c.short}, []string{"go", "test", "-json", "-vet=off", "-run", c.tests, sample})
			if c.problem == "" && err != nil {
				t.Errorf("the run failed: %v", err)
			}
			if c.problem != "" && (err == nil || !strings.Contains(err.Error(), c.problem)) {
				t.Errorf("got %v, want an error with %q", err, c.problem)
			}
			if !strings.Contains(out.String(), c.printed) || strings.Contains(out.String(), "chatter") {
				t.Errorf("want %q, and no output of a test that passed; got:\n%s", c.printed, &out)
			}
		})
	}
}

func TestResultPrecedesTheMessages(t *testing.T) {
	var out strings.Builder
	err := run(&out, options{}, []string{"go", "test", "-json", "-vet=off", "-run", "Fails", sample})
	_, rest, _ := strings.Cut(out.String(), "--- FAIL: TestFails/inner")
	if err == nil || !strings.Contains(rest, "got 1, want 2") {
		t.Errorf("got %v and:\n%s", err, &out)
	}
}

func TestCompileErrorIsPrinted(t *testing.T) {
	var out strings.Builder
	err := run(&out, options{}, []string{"go", "test", "-json", "-vet=off", "./testdata/broken"})
	if err == nil || !strings.Contains(out.String(), "undefined: missing") {
		t.Errorf("got %v and:\n%s", err, &out)
	}
}

func TestExitStatusAloneFailsTheRun(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	var out strings.Builder
	err := run(&out, options{}, []string{"sh", "-c", `echo '{"Action":"pass","Package":"p","Test":"TestA"}'; echo no event; exit 2`})
	if err == nil || err.Error() != "sh: exit status 2" || out.String() != "no event\n1 passed, 0 failed, 0 skipped\n" {
		t.Errorf("got %v and %q", err, &out)
	}
}

func TestBadSkipLists(t *testing.T) {
	for text, want := range map[string]string{
		"# A reason.\na\n\nb\n": "skips.txt:4: no reason",
		"# A reason.\n[\n":      "skips.txt:2: error parsing regexp",
	} {
		if _, err := readSkipList(writeList(t, text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

// The project's list allows what a machine may lack, and not what the Makefile installs.
func TestProjectSkipList(t *testing.T) {
	list, err := readSkipList("../../../../../.ci/skips.txt")
	if err != nil {
		t.Fatal(err)
	}
	for skip, want := range map[string]bool{
		"freshet/relay/netloop TestBatchOutcomes: io_uring is not available":                          true,
		"freshet/relay TestAny: needs a network namespace, which takes CAP_SYS_ADMIN: not permitted":  true,
		"freshet/cmd/freshet/internal/conform TestAppsPass/swift: make clients runs this":             true,
		"freshet/cmd/freshet/internal/conform TestAppsPass/java: make clients runs this":              false,
		"freshet/cmd/freshet/story TestStoryBrowser: no Chromium on this machine":                     false,
		"freshet/deploy/handbook TestHandbook: haproxy is not installed; make tools does that":        false,
		`freshet/cmd/freshet/story TestChaosValues: no partitions between processes: exec: "ip": not`: false,
	} {
		if got := list.has(skip); got != want {
			t.Errorf("%s: allowed is %v, want %v", skip, got, want)
		}
	}
}

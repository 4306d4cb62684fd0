package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// An event is a line of "go test -json". See "go doc test2json" and "go help buildjson".
type event struct {
	Action  string
	Package string
	Test    string // empty if the event is about the whole package
	Output  string
}

// A report prints what a reader needs of a run's events, and keeps the results.
type report struct {
	out   io.Writer
	short bool // the tests run with -short
	// pending is the output of what has no result yet, by package and test.
	pending map[string]map[string][]string

	ended   map[string]bool // the tests that have a result, by name
	failed  []string        // "PACKAGE TEST", or "PACKAGE"
	skipped []string        // "PACKAGE TEST: MESSAGE"
	leftOut map[string]int  // the tests that -short has skipped, by reason. They are not in skipped
	passed  int
}

// slowReasons are the messages with which a test skips under -short.
var slowReasons = []string{"runs another program", "depends on real time", "takes long"}

func newReport(out io.Writer, short bool) *report {
	return &report{
		out: out, short: short,
		pending: map[string]map[string][]string{}, ended: map[string]bool{}, leftOut: map[string]int{},
	}
}

// summarize prints what was skipped, and the totals.
func (r *report) summarize() {
	skipped := len(r.skipped)
	for _, skip := range r.skipped {
		fmt.Fprintf(r.out, "skip\t%s\n", skip)
	}
	for _, count := range r.leftOut {
		skipped += count
	}
	fmt.Fprintf(r.out, "%d passed, %d failed, %d skipped\n", r.passed, len(r.failed), skipped)
	for _, reason := range slowReasons {
		if count := r.leftOut[reason]; count > 0 {
			fmt.Fprintf(r.out, "Left out: %d, each because it %s.\n", count, reason)
		}
	}
}

// read takes events until they end, and passes each to observe. A line that is no event is printed as it is.
func (r *report) read(events io.Reader, observe func(event)) error {
	lines := bufio.NewReader(events)
	for {
		line, err := lines.ReadBytes('\n')
		var e event
		if json.Unmarshal(line, &e) == nil {
			observe(e)
			r.add(e)
		} else {
			fmt.Fprintf(r.out, "%s", line)
		}
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// progress matches the lines with which a verbose run says which test is running.
var progress = regexp.MustCompile(`^=== (RUN|PAUSE|CONT|NAME) `)

// result matches the line with a test's result. Its event comes only when the package's next test starts or ends,
// and all output until then is attributed to the test that has ended.
var result = regexp.MustCompile(`^--- (PASS|FAIL|SKIP): `)

func (r *report) add(e event) {
	switch e.Action {
	case "build-output":
		fmt.Fprint(r.out, e.Output)
	case "output":
		if r.pending[e.Package] == nil {
			r.pending[e.Package] = map[string][]string{}
		}
		output := r.pending[e.Package][e.Test]
		if !progress.MatchString(e.Output) {
			output = append(output, e.Output)
		}
		r.pending[e.Package][e.Test] = output // also if empty, to name a test that hangs in silence
	case "pass", "fail", "skip":
		if e.Test == "" {
			r.endPackage(e)
		} else {
			r.endTest(e)
		}
	}
}

func (r *report) endTest(e event) {
	output := r.pending[e.Package][e.Test]
	delete(r.pending[e.Package], e.Test)
	if i := slices.IndexFunc(output, result.MatchString); i >= 0 && e.Action != "fail" {
		// What follows can be the stacks of another test, which hangs.
		r.pending[e.Package][""] = append(r.pending[e.Package][""], output[i+1:]...)
	}
	r.ended[e.Test] = true
	name := e.Package + " " + e.Test
	switch e.Action {
	case "fail":
		r.failed = append(r.failed, name)
		fmt.Fprintf(r.out, "=== %s\n%s", name, strings.Join(resultFirst(output), ""))
	case "skip":
		message := lastMessage(output)
		if r.short && slices.Contains(slowReasons, message) {
			r.leftOut[message]++
		} else {
			r.skipped = append(r.skipped, name+": "+message)
		}
	case "pass":
		r.passed++
	}
}

// resultFirst moves a failed test's result above its messages, where "go test" prints it without -v.
// An excerpt of the log that begins at the result then has the first error.
func resultFirst(output []string) []string {
	i := slices.IndexFunc(output, func(line string) bool { return strings.HasPrefix(line, "--- FAIL: ") })
	if i < 0 {
		return output
	}
	return slices.Concat(output[i:i+1], output[:i], output[i+1:])
}

func (r *report) endPackage(e event) {
	tests := r.pending[e.Package]
	delete(r.pending, e.Package)
	output := tests[""]
	delete(tests, "")
	switch e.Action {
	case "pass":
		if len(output) > 0 {
			fmt.Fprint(r.out, output[len(output)-1]) // "ok", with the time
		}
	case "fail":
		r.failed = append(r.failed, e.Package)
		// A crash or a timeout leaves tests without a result, and the stack traces in the output of one.
		for _, test := range slices.Sorted(maps.Keys(tests)) {
			fmt.Fprintf(r.out, "=== %s %s did not finish\n%s", e.Package, test, strings.Join(tests[test], ""))
		}
		fmt.Fprint(r.out, strings.Join(output, ""))
	}
}

// logged matches the first line of a message that a test has logged.
var logged = regexp.MustCompile(`^\s+\S+\.go:\d+: (.*)`)

// lastMessage returns the first line of the last message in a test's output.
func lastMessage(output []string) string {
	for _, line := range slices.Backward(output) {
		if match := logged.FindStringSubmatch(line); match != nil {
			return match[1]
		}
	}
	return ""
}

// Command testreport runs "go test -json", and fails the run if a test did not run that should have.
//
//	testreport [-short] [-skips FILE] [-expect "TEST..."] go test -json ./...
//
// It prints a line for each package as that ends, and the output of each test that fails. It ends with
// the skipped tests and their messages, and the totals. The Makefile runs the tests through it.
//
// If no test starts or ends for 20 minutes, it names those that are running.
// On Linux it also stops them, and prints their stack traces.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
)

func main() {
	skipsFile := flag.String("skips", "", "fail if a test is skipped that `FILE` does not list; by default any may be")
	expected := flag.String("expect", "", "fail unless each of these `TESTS`, separated by spaces, has a result")
	short := flag.Bool("short", false, "the command has -short: count the tests that are skipped for that, and allow them")
	flag.Parse()
	o := options{skipsFile: *skipsFile, expected: strings.Fields(*expected), short: *short}
	if err := run(os.Stdout, o, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// options are the flags.
type options struct {
	skipsFile string
	expected  []string
	short     bool
}

// run runs the command and writes its report to out. The error names all that fails the run.
func run(out io.Writer, o options, command []string) error {
	if len(command) == 0 {
		return errors.New(`usage: testreport [-short] [-skips FILE] [-expect "TEST..."] go test -json PACKAGE`)
	}
	allowed := anySkip
	if o.skipsFile != "" {
		var err error
		if allowed, err = readSkipList(o.skipsFile); err != nil {
			return err
		}
	}

	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	w := newWatchdog(hangLimit, func(running []string) {
		fmt.Fprintf(os.Stderr, "no test has started or ended for %v; still running:\n\t%s\n", hangLimit, strings.Join(running, "\n\t"))
		quitChildren(cmd.Process.Pid)
	})
	r := newReport(out, o.short)
	problems := []error{r.read(events, w.add)}
	w.stop()
	exit := cmd.Wait()
	r.summarize()

	for _, name := range r.failed {
		problems = append(problems, fmt.Errorf("failed: %s", name))
	}
	for _, skip := range r.skipped {
		if !allowed.has(skip) {
			problems = append(problems, fmt.Errorf("skipped, and not listed in %s: %s", o.skipsFile, skip))
		}
	}
	for _, test := range o.expected {
		if !r.ended[test] {
			problems = append(problems, fmt.Errorf("expected, but did not run: %s", test))
		}
	}
	if len(r.ended) == 0 {
		problems = append(problems, errors.New("no test ran"))
	}
	if exit != nil {
		problems = append(problems, fmt.Errorf("%s: %w", command[0], exit))
	}
	return errors.Join(problems...)
}

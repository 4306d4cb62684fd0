// Command testreport runs "go test -json", and fails the run if a test did not run that should have.
//
//	testreport [-skips FILE] [-expect "TEST..."] go test -json ./...
//
// It prints a line for each package as that ends, the output of each test that fails, and each
// skipped test with its message. The Makefile runs the tests through it.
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
	flag.Parse()
	if err := run(os.Stdout, *skipsFile, strings.Fields(*expected), flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// run runs the command and writes its report to out. The error names all that fails the run.
func run(out io.Writer, skipsFile string, expected, command []string) error {
	if len(command) == 0 {
		return errors.New(`usage: testreport [-skips FILE] [-expect "TEST..."] go test -json PACKAGE`)
	}
	allowed := anySkip
	if skipsFile != "" {
		var err error
		if allowed, err = readSkipList(skipsFile); err != nil {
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
	r := newReport(out)
	problems := []error{r.read(events)}
	exit := cmd.Wait()

	for _, name := range r.failed {
		problems = append(problems, fmt.Errorf("failed: %s", name))
	}
	for _, skip := range r.skipped {
		if !allowed.has(skip) {
			problems = append(problems, fmt.Errorf("skipped, and not listed in %s: %s", skipsFile, skip))
		}
	}
	for _, test := range expected {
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

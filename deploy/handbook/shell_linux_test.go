package handbook

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"freshet/deploy/internal/stage"
)

// A shell is the operator's terminal. Its variables last from one block to the next, and its
// background jobs until the test ends.
type shell struct {
	t       *testing.T
	home    string // also the working directory
	environ []string
}

// newShell returns a shell that has freshet, the programs of testdata, and these further variables.
func newShell(t *testing.T, variables ...string) *shell {
	s := &shell{t: t, home: t.TempDir()}
	path := []string{filepath.Dir(testdata(t, "ssh")), filepath.Dir(stage.Program(t, "freshet")), os.Getenv("PATH")}
	s.environ = append(variables, ownCA, "HOME="+s.home, "PATH="+strings.Join(path, ":"))
	s.save(".variables", "")
	return s
}

func (s *shell) save(name, text string) {
	s.t.Helper()
	if err := os.WriteFile(filepath.Join(s.home, name), []byte(text), 0o644); err != nil {
		s.t.Fatal(err)
	}
}

// follow does what the manual means by each block: it saves a file, or types commands.
func (s *shell) follow(blocks ...stage.Block) {
	s.t.Helper()
	for _, block := range blocks {
		switch {
		case block.File != "":
			s.save(block.File, block.Text)
		case block.Language == "sh":
			s.run(block.Text)
		case block.Language == "console":
			s.expect(block.Text)
		}
	}
}

// run types commands, which must all succeed, and returns what they print.
func (s *shell) run(commands string) string {
	s.t.Helper()
	out, err := s.try("set -e\n" + commands)
	if err != nil {
		s.t.Fatalf("%s%v\n%s", commands, err, out)
	}
	return out
}

func (s *shell) try(commands string) (string, error) {
	s.t.Helper()
	output, err := os.CreateTemp(s.home, ".output") // a background job would keep a pipe open
	if err != nil {
		s.t.Fatal(err)
	}
	defer output.Close()
	cmd := exec.Command("bash", "-c", ". ~/.variables; set -a\n"+commands+"\nexport -p > ~/.variables")
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = s.home, s.environ, output, output
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	kill := func() { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) } // an error means that all have ended
	late := time.AfterFunc(patience, kill)
	failure := cmd.Wait()
	late.Stop()
	if hasJobs := syscall.Kill(-cmd.Process.Pid, 0) == nil; hasJobs {
		s.t.Cleanup(kill)
	}
	out, err := os.ReadFile(output.Name())
	if err != nil {
		s.t.Fatal(err)
	}
	return string(out), failure
}

var blanks = regexp.MustCompile(`[ \t]+`)

// expect types the lines that begin with "$", until they print the other lines. There "..." is any
// text. A reader is slower than this test, and so needs only one attempt.
func (s *shell) expect(console string) {
	s.t.Helper()
	var commands, want, got string
	for line := range strings.Lines(console) {
		if command, ok := strings.CutPrefix(line, "$ "); ok {
			commands += command
		} else {
			want += blanks.ReplaceAllString(line, " ")
		}
	}
	pattern := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(strings.TrimSpace(want)), `\.\.\.`, `.+`) + "$")
	stage.Eventually(s.t, func() bool {
		got, _ = s.try(commands) // the output shows a failure
		return pattern.MatchString(strings.TrimSpace(blanks.ReplaceAllString(got, " ")))
	}, func() string { return "the page says\n" + console + "but that prints\n" + got })
}

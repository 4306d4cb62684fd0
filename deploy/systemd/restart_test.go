package systemd

import (
	"errors"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"freshet/cmd/freshet/child"
	"freshet/deploy/internal/stage"
)

// unitValues returns the words of all lines of the unit that set name.
func unitValues(t *testing.T, name string) (words []string) {
	t.Helper()
	unit, err := os.ReadFile("freshet.service")
	if err != nil {
		t.Fatal(err)
	}
	joined := strings.ReplaceAll(string(unit), "\\\n", " ")
	for line := range strings.Lines(joined) {
		if value, ok := strings.CutPrefix(line, name+"="); ok {
			words = append(words, strings.Fields(value)...)
		}
	}
	return words
}

// runAsUnit returns "freshet run" with the unit's environment and its limit for core dumps.
func runAsUnit(t *testing.T, flags ...string) *exec.Cmd {
	script := "ulimit -c " + strings.Join(unitValues(t, "LimitCORE"), "") + `; exec "$@"`
	cmd := exec.CommandContext(t.Context(), "sh", append([]string{"-c", script, "sh", stage.Program(t, "freshet"), "run"}, flags...)...)
	cmd.Env = append(os.Environ(), unitValues(t, "Environment")...)
	return cmd
}

// isRestarted reports whether systemd restarts the unit after its process has ended with err.
func isRestarted(t *testing.T, err error) bool {
	t.Helper()
	exit, ok := errors.AsType[*exec.ExitError](err)
	if !ok {
		t.Fatalf("the relay ended with %v, want a failure", err)
	}
	return !slices.Contains(unitValues(t, "RestartPreventExitStatus"), strconv.Itoa(exit.ExitCode()))
}

// Go's runtime ends a program after SIGQUIT as it does after a panic or a fatal error.
func TestCrashIsRestarted(t *testing.T) {
	cmd := runAsUnit(t, "-dev", "-plain", "127.0.0.1:0", "-admin", "off")
	relay, err := child.Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Process.Signal(syscall.SIGQUIT); err != nil {
		t.Fatal(err)
	}
	if err := relay.Wait(); !isRestarted(t, err) {
		t.Errorf("after a crash with %v, the unit does not restart the relay", err)
	}
	if got := unitValues(t, "StartLimitIntervalSec"); !slices.Equal(got, []string{"0"}) {
		t.Errorf("StartLimitIntervalSec is %q: repeated crashes would end the restarts", got)
	}
}

func TestConfigurationErrorIsNotRestarted(t *testing.T) {
	if err := runAsUnit(t, "-set", "no.such=setting").Run(); isRestarted(t, err) {
		t.Errorf("after a configuration error with %v, the unit restarts the relay", err)
	}
}

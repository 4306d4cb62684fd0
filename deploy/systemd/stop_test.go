package systemd

import (
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"freshet/cmd/freshet/child"
	"freshet/deploy/internal/stage"
)

// stopScripts returns the shell script of each ExecStop of the unit.
func stopScripts(t *testing.T) (scripts []string) {
	t.Helper()
	commands := strings.Join(unitValues(t, "ExecStop"), " ")
	for _, match := range regexp.MustCompile(`-/bin/sh -c '(.*?)'`).FindAllStringSubmatch(commands, -1) {
		scripts = append(scripts, strings.ReplaceAll(match[1], "$$", "$"))
	}
	if len(scripts) == 0 {
		t.Fatalf("ExecStop is %q, want a shell script whose failure does not fail the unit", commands)
	}
	return scripts
}

// stopCommand returns the unit's first ExecStop, to run with these variables.
func stopCommand(t *testing.T, variables ...string) *exec.Cmd {
	t.Helper()
	script := stopScripts(t)[0]
	ctx, cancel := context.WithTimeout(t.Context(), stage.Patience)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", script)
	cmd.Env = append([]string{"PATH=/usr/bin:/bin"}, variables...)
	return cmd
}

// startRelay returns a relay with this drain_delay, and the variable by which systemd names it.
func startRelay(t *testing.T, drainDelay string) (relay *child.Process, mainPID string) {
	t.Helper()
	relay = stage.Relay(t, "-dev", "-plain", "127.0.0.1:0", "-admin", "127.0.0.1:0", "-set", "drain_delay="+drainDelay)
	return relay, fmt.Sprint("MAINPID=", relay.PID())
}

func awaitDraining(t *testing.T, relay *child.Process) {
	t.Helper()
	stage.Eventually(t, func() bool {
		response, err := http.Get(relay.URL("admin") + "/readyz")
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		return response.StatusCode == http.StatusServiceUnavailable
	}, func() string { return "the relay is still ready" })
}

// After a hot upgrade, systemd kills the relay as soon as ExecStop returns.
func TestStopWaitsForTheDrain(t *testing.T) {
	for name, signal := range map[string]syscall.Signal{"running": syscall.SIGCONT, "suspended": syscall.SIGSTOP} {
		t.Run(name, func(t *testing.T) {
			relay, mainPID := startRelay(t, "2s")
			if err := relay.Signal(signal); err != nil {
				t.Fatal(err)
			}
			if out, err := stopCommand(t, mainPID).CombinedOutput(); err != nil || len(out) > 0 {
				t.Errorf("ExecStop ended with %v and printed %q", err, out)
			}
			_ = relay.Kill() // it should have ended
			if err := relay.Wait(); err != nil {
				t.Errorf("the relay ended with %v, want status 0", err)
			}
		})
	}
}

// systemd 257 accepts a new main process while ExecStop runs, and only the next command gets its MAINPID.
func TestStopIsRepeatedForASuccessor(t *testing.T) {
	if scripts := stopScripts(t); len(scripts) != 2 || scripts[0] != scripts[1] {
		t.Errorf("ExecStop runs %q, want the same script twice", scripts)
	}
}

// "systemctl kill" signals every process of the unit. If that ended ExecStop, it would cut the drain short.
func TestStopIgnoresReloadAndUpgradeSignals(t *testing.T) {
	relay, mainPID := startRelay(t, "10m")
	stop := stopCommand(t, mainPID)
	stop.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := stop.Start(); err != nil {
		t.Fatal(err)
	}
	awaitDraining(t, relay)
	for _, signal := range []syscall.Signal{syscall.SIGHUP, syscall.SIGUSR2} {
		if err := syscall.Kill(-stop.Process.Pid, signal); err != nil {
			t.Fatal(err)
		}
	}
	if err := relay.Kill(); err != nil {
		t.Error(err)
	}
	if err := stop.Wait(); err != nil {
		t.Errorf("ExecStop ended with %v, want status 0", err)
	}
}

// systemd also runs ExecStop after the relay has exited by itself, without MAINPID.
func TestStopWithoutARelayIsSilent(t *testing.T) {
	if out, err := stopCommand(t).CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("ExecStop ended with %v and printed %q", err, out)
	}
}

func TestStopWithoutSleepDoesNotFloodTheJournal(t *testing.T) {
	relay, mainPID := startRelay(t, "10m")
	out, _ := stopCommand(t, mainPID, "PATH="+t.TempDir()).CombinedOutput() // systemd ignores the status
	if lines := strings.Count(string(out), "\n"); lines != 1 {
		t.Errorf("ExecStop printed %d lines, want one about sleep", lines)
	}
	awaitDraining(t, relay)
}

func TestHungRelayIsKilledAfterOneTimeout(t *testing.T) {
	if got := unitValues(t, "TimeoutStopFailureMode"); !slices.Equal(got, []string{"kill"}) {
		t.Errorf("TimeoutStopFailureMode is %q: systemd would wait for ExecStop, and as long again for the relay", got)
	}
}

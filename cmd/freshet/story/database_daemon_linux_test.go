package story

import (
	"cmp"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
	"time"

	"freshet/cmd/freshet/child"
)

// A daemon is a program that runs in its own process group, at most until the test ends.
type daemon struct {
	t      *testing.T
	cmd    *exec.Cmd
	output *child.Transcript
	ended  chan struct{}
}

// startDaemon starts a command. The signal must end it at once.
func startDaemon(t *testing.T, cmd *exec.Cmd, signal syscall.Signal) *daemon {
	t.Helper()
	d := &daemon{t: t, cmd: cmd, output: child.NewTranscript(), ended: make(chan struct{})}
	cmd.Stdout = d.output
	cmd.Stderr = d.output
	cmd.SysProcAttr = cmp.Or(cmd.SysProcAttr, &syscall.SysProcAttr{})
	cmd.SysProcAttr.Setpgid = true
	cmd.SysProcAttr.Pdeathsig = signal

	started := make(chan error)
	go func() {
		defer close(d.ended)
		runtime.LockOSThread() // Pdeathsig is sent when the starting thread ends
		defer runtime.UnlockOSThread()
		started <- cmd.Start()
		_ = cmd.Wait() // the status is in cmd.ProcessState
	}()
	if err := <-started; err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		d.kill()
		if t.Failed() {
			t.Logf("%s\n%.3000s", cmd, d.output)
		}
	})
	return d
}

func (d *daemon) awaitOutput(pattern string) {
	d.t.Helper()
	if err := d.output.Await(pattern, patience); err != nil {
		d.t.Fatal(err)
	}
}

// awaitExit returns the exit status.
func (d *daemon) awaitExit() int {
	d.t.Helper()
	select {
	case <-d.ended:
	case <-time.After(patience):
		d.t.Fatalf("still running after %v: %s", patience, d.cmd)
	}
	return d.cmd.ProcessState.ExitCode()
}

func (d *daemon) kill() {
	d.t.Helper()
	select {
	case <-d.ended:
	default:
		_ = syscall.Kill(-d.cmd.Process.Pid, d.cmd.SysProcAttr.Pdeathsig) // it may have just ended
		d.awaitExit()
	}
}

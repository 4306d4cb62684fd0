package main

import (
	"os/exec"
	"strings"
	"testing"
)

func TestHungTestPrintsItsStack(t *testing.T) {
	cmd := exec.Command("go", "test", "-json", "-vet=off", "-run", "Hangs", sample)
	events, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	err = newReport(&out, false).read(events, func(e event) {
		if strings.Contains(e.Output, "waiting for ever") {
			quitChildren(cmd.Process.Pid)
		}
	})
	if err != nil {
		t.Error(err)
	}
	if cmd.Wait() == nil {
		t.Error("the run passed")
	}
	for _, want := range []string{"TestHangs did not finish", "SIGQUIT", "testing.(*T).Run("} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("want %q in:\n%s", want, &out)
		}
	}
}

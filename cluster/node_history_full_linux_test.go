package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"freshet/ringbuf"
)

// smallDisk returns a folder on a file system of this size. That needs a mount namespace, so the test
// runs again in a child process, and the parent gets "".
func smallDisk(t *testing.T, size int) (folder string) {
	const variable = "FRESHET_TEST_MOUNTS"
	if testing.Short() {
		t.Skip("runs another program")
	}
	if os.Getenv(variable) != "" {
		folder = t.TempDir()
		must(t, syscall.Mount("tmpfs", folder, "tmpfs", 0, fmt.Sprint("size=", size)))
		t.Cleanup(func() { _ = syscall.Unmount(folder, syscall.MNT_DETACH) }) // the namespace ends anyway
		return folder
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), variable+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
	out, err := cmd.CombinedOutput()
	_, hasRun := errors.AsType[*exec.ExitError](err)
	switch {
	case err != nil && !hasRun, bytes.Contains(out, []byte("operation not permitted")):
		t.Skipf("needs a mount namespace: %v", err)
	case err != nil:
		t.Errorf("%v\n%s", err, out)
	}
	return ""
}

// A burst fills the disk, and the history frees it. If another program fills it, the history keeps the
// files that topics need, and is written again once there is room.
func TestFullDiskIsFreed(t *testing.T) {
	const memory = 2 << 20
	disk := smallDisk(t, 4*memory)
	if disk == "" {
		return
	}
	large := []ringbuf.Entry{{Body: slices.Concat([]byte("key: k\ndata: "), bytes.Repeat([]byte("x"), 50<<10), []byte("\n"))}}
	for _, c := range []struct {
		name           string
		topics, events int
		isFilled       bool // by another program, when the topics have shrunk and still need the oldest file
	}{{"burst", 4, 400, false}, {"one topic", 1, 400, false}, {"many topics", 25, 400, false}, {"filled", 2, 60, true}} {
		synctest.Test(t, func(t *testing.T) {
			folder, log := filepath.Join(disk, c.name), new(logRecorder)
			defer os.RemoveAll(folder)
			r := startAlone(t, folder, log)
			keep := func(events int) {
				r.Retain(&ringbuf.Rules{Default: ringbuf.Rule{Limits: ringbuf.Limits{Events: events, Bytes: 1 << 20, Keys: 10}}}, memory)
			}
			keep(100)
			commitPage(t, r, "quiet", "a")
			publish := func(events int) {
				for i := range events {
					_, _, _, err := r.Commit(t.Context(), nthTopic(i%c.topics), "", 0, large)
					must(t, err)
				}
			}
			publish(c.events)
			if c.isFilled {
				keep(2)
				time.Sleep(time.Second)
				if err := os.WriteFile(filepath.Join(folder, "other"), make([]byte, 4*memory), 0o600); !isDiskFull(err) {
					t.Fatalf("the disk is not full: %v", err)
				}
				oldest, _ := filepath.Glob(filepath.Join(folder, "0*"))
				publish(1)
				time.Sleep(10 * time.Second)
				if len(oldest) < 2 {
					t.Fatalf("want several files, of which the oldest has the quiet topic; got %q", oldest)
				}
				if _, err := os.Stat(oldest[0]); err != nil {
					t.Errorf("the quiet topic's only copy is gone: %v", err)
				}
				must(t, os.Remove(filepath.Join(folder, "other")))
			}
			time.Sleep(10 * time.Second)
			log.want(t, "the history cannot be written", 1)
			log.want(t, "the history is written again", 1)
			commitPage(t, r, "late", "b")
			r.stop()
			r = startAlone(t, folder, log)
			defer r.stop()
			wantLog(t, r, "quiet", "a keys=1")
			wantLog(t, r, "late", "b keys=1")
			if report, _, err := VerifyHistory(folder); err != nil || len(report.Losses)+len(report.DamagedFiles) > 0 {
				t.Errorf("%s: %+v, %v", c.name, report, err)
			}
		})
	}
}

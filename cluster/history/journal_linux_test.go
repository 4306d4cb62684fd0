package history

import (
	"errors"
	"os"
	"path/filepath"
	"runtime/debug"
	"syscall"
	"testing"
)

// A full disk loses only what is written then, and no file is left behind.
func TestFull(t *testing.T) {
	folder := t.TempDir()
	full := &file{number: 1, mark: mark{1}}
	path := filepath.Join(folder, full.name())
	if err := os.Symlink("/dev/full", path); err != nil {
		t.Fatal(err)
	}
	j, _, _ := open(t, folder)
	if err := j.Write([]Record{record("a", Whole, "1")}); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("it was written: %v", err)
	}
	if _, err := os.Lstat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the empty file is still there: %v", err)
	}
	write(t, j, record("a", Whole, "2"))
	j.Close()
	j, found, _ := open(t, folder)
	defer j.Close()
	if found["a"] != "2;" {
		t.Errorf("found %v", found)
	}
}

func TestWritesLeaveNoFilesOpen(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // the collector would close them
	folder, err := filepath.EvalSymlinks(t.TempDir())
	must(t, err)
	j, _, _ := open(t, folder)
	for range 100 {
		put(t, j, "a", Whole, "1", false)
	}
	j.Close()
	descriptors, err := filepath.Glob("/proc/self/fd/*")
	must(t, err)
	for _, descriptor := range descriptors {
		if path, _ := os.Readlink(descriptor); filepath.Dir(path) == folder {
			t.Fatalf("%s is still open", path)
		}
	}
}

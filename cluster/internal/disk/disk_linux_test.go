package disk

import (
	"errors"
	"os"
	"syscall"
	"testing"
)

// The tests of power failures replace Sync, so they cannot tell whether the real one does anything.
func TestSyncReachesTheKernel(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	if err := Sync(w); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("syncing a pipe returns %v, want fsync's EINVAL", err)
	}
}

package cluster

import (
	"errors"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster/internal/disktest"
)

// afterPowerFailures starts a relay on each of several outcomes of a power failure at this moment.
func afterPowerFailures(t *testing.T, d *disktest.Disk, check func(*relay)) {
	synctest.Wait()
	var folders []string
	for range 4 {
		folders = append(folders, d.AfterPowerFailure())
	}
	for _, folder := range folders {
		r := startAlone(t, folder, new(logRecorder))
		check(r)
		r.stop()
	}
}

func TestPowerFailureLosesAtMostOneFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := disktest.New(t, 1)
		r := startAlone(t, d.Root, new(logRecorder))
		defer r.stop()
		commitPage(t, r, "t", "a")
		commitPage(t, r, "t", "b") // and waits for the default of History.Flush
		afterPowerFailures(t, d, func(r *relay) { wantLog(t, r, "t", "a b keys=2") })
	})
}

func TestPowerFailureRightAfterErasing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := disktest.New(t, 1)
		r := startAlone(t, d.Root, new(logRecorder))
		defer r.stop()
		commitPage(t, r, "t", "secret")
		must(t, r.Erase(t.Context(), "t"))
		synctest.Wait()
		for range 8 {
			for name, text := range readFolder(t, d.AfterPowerFailure()) {
				if strings.Contains(text, "secret") {
					t.Fatalf("the erased event is in %s", name)
				}
			}
		}
		afterPowerFailures(t, d, func(r *relay) {
			if r.publish(t.Context(), "t", "new") == nil {
				t.Error("the erased topic accepts events again")
			}
		})
	})
}

// While syncs fail, the relay says so, and a power failure leaves a gap. Afterwards nothing is missing.
func TestFailingSyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, log := disktest.New(t, 1), new(logRecorder)
		r := startAlone(t, d.Root, log)
		defer r.stop()
		commitPage(t, r, "t", "a")
		synctest.Wait()

		d.BeforeSync(func(path string) error {
			isDataFile := path != d.Root && strings.HasPrefix(filepath.Base(path), "0")
			if isDataFile {
				return syscall.EIO
			}
			return nil
		})
		commitPage(t, r, "t", "b")
		log.want(t, "the history cannot be written", 1)
		if _, failing := r.HistoryStatus(); failing == 0 {
			t.Error("the status shows no failure")
		}
		err := r.Erase(t.Context(), "other")
		if refusal, ok := errors.AsType[*Refusal](err); !ok || refusal.Status != http.StatusServiceUnavailable {
			t.Errorf("erasing returns %v, want 503", err)
		}
		afterPowerFailures(t, d, func(r *relay) { wantLog(t, r, "t", "a GAP keys=1 partial") })

		d.BeforeSync(nil)
		time.Sleep(2 * historyRetry)
		log.want(t, "the history is written again", 1)
		afterPowerFailures(t, d, func(r *relay) { wantLog(t, r, "t", "a b keys=2") })
	})
}

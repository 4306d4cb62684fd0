package history

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"freshet/cluster/internal/disktest"
)

// Whenever the power fails, a backup is absent or complete. Once Backup has returned, it is complete.
func TestPowerFailureDuringBackup(t *testing.T) {
	const target = "backups/monday"
	d := disktest.New(t, 1)
	j, _, _ := open(t, t.TempDir())
	defer j.Close()
	write(t, j, record("a", Whole, "1"))
	put(t, j, "a", More, "2", true)
	put(t, j, "a", More, "under way", true)
	must(t, os.Truncate(j.files[0].path, j.Size()-1))

	wantComplete := func(root string) {
		folder := filepath.Join(root, target)
		found, report := verify(t, folder)
		if !maps.Equal(found, map[string]string{"a": "1+;2+x;"}) || len(report.DamagedFiles) > 0 || !report.Incomplete {
			t.Fatalf("found %v, report %+v; want two records, no damage, and the mark of a backup", found, report)
		}
		// The backup knows its size, even where the original had not synced.
		must(t, os.Truncate(filepath.Join(folder, j.files[0].name()), j.files[0].synced.Data))
		if _, report := verify(t, folder); len(report.DamagedFiles) == 0 {
			t.Fatalf("a truncated backup passes for intact: %+v", report)
		}
	}
	d.BeforeSync(func(string) error {
		afterPowerFailures(d, func(root string) {
			if _, err := os.Stat(filepath.Join(root, target)); err == nil {
				wantComplete(root)
			}
		})
		return nil
	})
	must(t, Backup(t.Context(), j.folder, filepath.Join(d.Root, target)))
	afterPowerFailures(d, wantComplete)
}

func TestBackupReportsEachFailedSync(t *testing.T) {
	folder := threeFiles(t).folder
	for n := 1; ; n++ {
		d := disktest.New(t, 1)
		hasFailed := failSync(d, n)
		err := Backup(t.Context(), folder, filepath.Join(d.Root, "backup"))
		if !hasFailed() {
			must(t, err)
			return
		}
		if !errors.Is(err, syscall.EIO) {
			t.Errorf("sync %d failed, but Backup returns %v", n, err)
		}
	}
}

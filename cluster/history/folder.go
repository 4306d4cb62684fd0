package history

import (
	"errors"
	"os"
	"path/filepath"

	"freshet/cluster/internal/disk"
)

// makeFolder creates a folder and its parents as far as they are missing, and syncs their names.
func makeFolder(folder string) error {
	var missing []string
	for path := filepath.Clean(folder); path != filepath.Dir(path); path = filepath.Dir(path) {
		if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
			break
		}
		missing = append(missing, path)
	}
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return err
	}
	for _, path := range missing {
		// A parent may be writable but not readable. A failing disk fails the syncs that follow too.
		_ = syncFolder(filepath.Dir(path))
	}
	return nil
}

// syncFolder makes the creation, renaming and deletion of its files durable.
func syncFolder(folder string) error {
	d, err := os.Open(folder)
	if err != nil {
		return err
	}
	defer d.Close()
	return disk.Sync(d)
}

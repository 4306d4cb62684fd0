package cluster

import (
	"errors"
	"syscall"
)

func isDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// writeMakingRoom is write, but on a full disk it deletes the files that no topic needs, and tries again.
// Otherwise a sync deletes them, which follows only a successful write. No sync is under way.
func (w *historyWriter) writeMakingRoom() error {
	err := w.write()
	if !isDiskFull(err) || w.journal == nil || w.journal.UnneededSize() == 0 {
		return err
	}
	var lost []string
	_ = w.waits.onDisk(func() error {
		lost = w.journal.DeleteOldest()
		return nil
	})
	w.rerecord(lost...)
	w.size.Store(w.journal.DiskSize())
	return w.write()
}

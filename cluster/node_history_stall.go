package cluster

import (
	"sync/atomic"
	"time"
)

// diskHungAfter is how many of the watchdog's checks one call to the disk may last.
const diskHungAfter = 10

// A diskWatch notices a disk that hangs without an error. It only reports that: nothing is lost if
// the call returns.
type diskWatch struct {
	syncBegan atomic.Pointer[time.Time] // nil: no sync is under way
	hungSince atomic.Pointer[time.Time] // nil: the disk responds

	// Owned by the watchdog.
	oldest time.Time // the last result of oldestDiskCall
	checks int       // that have found it
}

// onSync makes the call that syncs. Unlike those of writeWaits.onDisk, it delays no commit.
func (d *diskWatch) onSync(call func() error) error {
	d.syncBegan.Store(new(time.Now()))
	defer d.syncBegan.Store(nil)
	return call()
}

// oldestDiskCall returns when the oldest call to the disk that is under way began; zero: there is none.
func (w *historyWriter) oldestDiskCall() time.Time {
	w.waits.mu.Lock()
	write := w.waits.disk.since
	w.waits.mu.Unlock()
	sync := w.watch.syncBegan.Load()
	if sync != nil && (write.IsZero() || sync.Before(write)) {
		return *sync
	}
	return write
}

// checkDisk is called by the watchdog, which must not wait for the log.
func (w *historyWriter) checkDisk() {
	d := &w.watch
	oldest := w.oldestDiskCall()
	if oldest.IsZero() || !oldest.Equal(d.oldest) {
		d.oldest, d.checks = oldest, 0
	}
	d.checks++
	isHung := d.checks >= diskHungAfter
	wasHung := d.hungSince.Load() != nil
	switch {
	case isHung && !wasHung:
		d.hungSince.Store(new(oldest))
		go w.node.Log.Error(historyFailed, "dir", w.node.History.Folder, "error", "the disk does not respond")
	case wasHung && !isHung:
		d.hungSince.Store(nil)
		go w.node.Log.Info("the history's disk responds again", "dir", w.node.History.Folder)
	}
}

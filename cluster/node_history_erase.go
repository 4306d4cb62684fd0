package cluster

import (
	"fmt"
	"sync"
	"time"

	"freshet/cluster/history"
)

// Erasing reads the whole history. After a sync that has done so, remains wait for minScanPause, or
// for scanPauseFactor times as long as it took.
const (
	minScanPause    = 5 * time.Second
	scanPauseFactor = 10
)

// remains batches the topics that were erased elsewhere after this relay had dropped them.
type remains struct {
	// Owned by historyWriter.run.
	onDisk   []string // topics that wait for the next scan
	nextScan time.Time

	// Guarded by mu.
	mu        sync.Mutex
	announced []string // topics that were not looked up yet
}

func (r *remains) announce(topics []string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.announced)+len(topics) > maxErasures {
		return fmt.Errorf("more than %d erasures would wait for the disk", maxErasures)
	}
	r.announced = append(r.announced, topics...)
	return nil
}

// take returns the topics that the next sync is to erase. isScanning says that it erases others anyway.
func (r *remains) take(j *history.Journal, isScanning bool) (topics []string) {
	r.mu.Lock()
	announced := r.announced
	r.announced = nil
	r.mu.Unlock()
	for _, topic := range announced {
		if j.TakeGone(topic) {
			r.onDisk = append(r.onDisk, topic)
		}
	}
	if !isScanning && time.Now().Before(r.nextScan) {
		return nil
	}
	topics, r.onDisk = r.onDisk, nil
	return topics
}

// noteScan is called after a sync that has erased topics.
func (r *remains) noteScan(took time.Duration) {
	r.nextScan = time.Now().Add(max(minScanPause, scanPauseFactor*took))
}

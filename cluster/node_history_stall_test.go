package cluster

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestHungDiskIsReported(t *testing.T) {
	for _, call := range []string{"write", "sync"} {
		t.Run(call, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log := new(logRecorder)
				n := &Node{Log: log.logger()}
				w := &n.historyWriter
				w.node = n
				onDisk := w.waits.onDisk
				if call == "sync" {
					onDisk = w.watch.onSync
				}
				// block returns what is reported at the end of a call that takes so long.
				block := func(seconds int) (failing time.Duration) {
					must(t, onDisk(func() error {
						for range seconds {
							time.Sleep(watchEvery)
							w.checkDisk()
						}
						_, failing = n.HistoryStatus()
						return nil
					}))
					return failing
				}
				if failing := block(8) + block(8); failing != 0 {
					t.Errorf("a slow disk has failed for %v", failing)
				}
				if failing := block(60); failing != time.Minute {
					t.Errorf("a hung disk has failed for %v, want a minute", failing)
				}
				if failing := block(1); failing != 0 {
					t.Errorf("a disk that has recovered has failed for %v", failing)
				}
				synctest.Wait()
				log.want(t, "the disk does not respond", 1)
				log.want(t, "responds again", 1)
			})
		})
	}
}

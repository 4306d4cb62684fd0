package netloop

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Jobs never wait for one another, a few workers stay to be reused, and none outlives stop.
func TestWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w workers
		var group sync.WaitGroup
		w.start()
		defer w.stop()
		began := time.Now()
		for range 100 {
			w.run(&group, func() { time.Sleep(time.Second) })
		}
		group.Wait()
		synctest.Wait()
		w.run(&group, func() { time.Sleep(time.Second) })
		w.mu.Lock()
		defer w.mu.Unlock()
		if took := time.Since(began); took != time.Second || len(w.idle) != maxIdleWorkers-1 {
			t.Errorf("the jobs took %v, and %d workers are idle", took, len(w.idle))
		}
	})
}

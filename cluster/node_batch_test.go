package cluster

import (
	"fmt"
	"testing"

	"freshet/ringbuf"
)

func TestBatchAnswersEveryEvent(t *testing.T) {
	onNetwork(t, 2, func(t *testing.T, c *testCluster) {
		for _, size := range []int{1, ticketBlock, ticketBlock + 1, 3 * ticketBlock} {
			batch := make([]ringbuf.Submission, size)
			for i := range batch {
				batch[i].Log = fmt.Sprint("t", i/100)
				batch[i].Entry = ringbuf.Entry{ID: fmt.Sprint("e", size, "/", i), Body: []byte("data: x\n")}
			}
			r := c.relays[0]
			r.CommitBatch(t.Context(), batch)
			for _, s := range batch {
				if s.Err != nil || s.ID != s.Entry.ID {
					t.Fatalf("%s was answered with %q, %v", s.Entry.ID, s.ID, s.Err)
				}
			}
			r.relayMu.Lock()
			left := len(r.answers)
			r.relayMu.Unlock()
			if left > 0 {
				t.Errorf("%d blocks of tickets remain after a batch of %d", left, size)
			}
		}
	})
}

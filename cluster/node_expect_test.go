package cluster

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"freshet/cluster/agree"
	"freshet/ringbuf"
)

func TestNoPublishesBelowExpect(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, c *testCluster) {
		first := c.add("r1", func(n *Node) { n.Expect = 2 })
		event := ringbuf.Entry{Body: []byte("data: x\n")}
		publish := func() error {
			_, _, _, err := first.Commit(t.Context(), "t", "", 0, []ringbuf.Entry{event})
			return err
		}
		fed := make(chan error, 1)
		go func() {
			_, err := first.Feed(t.Context(), "t", agree.FeedMark{Name: "feed:f", Epoch: 1}, agree.Event, event)
			fed <- err
		}()
		time.Sleep(time.Minute)
		for _, err := range []error{publish(), first.End(t.Context(), "t")} {
			refusal, ok := errors.AsType[*Refusal](err)
			if !ok || refusal.Status != http.StatusServiceUnavailable || !strings.Contains(refusal.Reason, "cluster.expect") {
				t.Errorf("alone: %v", err)
			}
		}
		if len(fed) > 0 {
			t.Error("the feed did not wait")
		}
		second := c.add("r2")
		if err := <-fed; err != nil {
			t.Errorf("the feed: %v", err)
		}
		second.stop()
		time.Sleep(time.Minute)
		if err := publish(); err != nil {
			t.Errorf("after the other has left: %v", err)
		}
	})
}

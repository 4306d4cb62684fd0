package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"freshet/ringbuf"
)

// Publishing with a long key is idempotent at any relay. Keys that differ only at their ends are different.
func TestLongKeys(t *testing.T) {
	onNetwork(t, 2, func(t *testing.T, c *testCluster) {
		long := strings.Repeat("k", 250)
		for i, want := range []struct {
			key, body string
			fresh     int
		}{{long + "1", "one", 1}, {long + "2", "two", 1}, {long + "1", "one", 0}} {
			_, _, fresh, err := c.relays[i%2].Commit(t.Context(), "t", want.key, 0, []ringbuf.Entry{{Body: []byte("data: " + want.body + "\n")}})
			if err != nil || fresh != want.fresh {
				t.Errorf("publication %d: %d new events, want %d (%v)", i+1, fresh, want.fresh, err)
			}
		}
	})
}

// At the limit the publisher is told which setting it is, and repeated events are still recognised.
func TestPublishKeysFull(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, c *testCluster) {
		r := c.add("r1", func(n *Node) { n.PublishKeys, n.Limits.Events = 10, 1 })
		commit := func(i int) (fresh int, err error) {
			_, _, fresh, err = r.Commit(t.Context(), "t", fmt.Sprint("k", i), 0, []ringbuf.Entry{{Body: []byte("data: x\n")}})
			return fresh, err
		}
		r.waitMembers(t, 1)
		for i := range 11 { // the event that is kept has its key beside
			if fresh, err := commit(i); fresh != 1 || err != nil {
				t.Fatalf("event %d: %v", i, err)
			}
		}
		var refused *Refusal
		if _, err := commit(11); !errors.As(err, &refused) || refused.Limit() != "limits.publish_keys" {
			t.Errorf("beyond the bound: %v", err)
		}
		if fresh, err := commit(0); fresh != 0 || err != nil {
			t.Errorf("a repeat: %d new events, %v", fresh, err)
		}
	})
}

// The answer to a caller that has given up must reach no later one, and its event keeps its bytes.
func TestACommitOutlastsItsCaller(t *testing.T) {
	onNetwork(t, 2, func(t *testing.T, c *testCluster) {
		r := c.relays[0]
		r.Open("t")
		c.net.Delay([]string{"r1"}, []string{"r2"}, 20*time.Millisecond, 0)
		body := make([]byte, 0, 100)
		for i := range 40 {
			givesUp := i%2 == 0
			ctx, cancel := context.WithTimeout(t.Context(), map[bool]time.Duration{true: time.Millisecond, false: time.Minute}[givesUp])
			id := fmt.Sprint("e", i)
			got, _, _, err := r.Commit(ctx, "t", "", 0, []ringbuf.Entry{{ID: id, Body: fmt.Appendf(body, "data: %s\n", id)}})
			cancel()
			clear(body[:cap(body)])
			if givesUp != (err != nil) || err == nil && got != id {
				t.Errorf("%s has the id %q, and the error %v", id, got, err)
			}
		}
		r.wantOnce(t, "t", 40)
	})
}

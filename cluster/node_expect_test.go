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

func TestOldDiskThatStartsFirstLoses(t *testing.T) {
	for old := range 2 {
		onNetwork(t, 0, func(t *testing.T, c *testCluster) {
			folders := damagedPair(t, c, "", "")
			names := [2]string{"r1", "r2"}
			start := func(i, expect int) *relay {
				return c.add(names[i], keyedHistory(folders[i]), func(n *Node) { n.Expect, n.Limits.Events = expect, 2 })
			}
			last := start(1-old, 0)
			<-last.Joined()
			commitPage(t, last, "t", "d", "e", "f")
			last.stop()
			c.relays = nil

			first := start(old, 2)
			time.Sleep(time.Minute)
			wantOwnState(t, first, agree.Starting)
			<-start(1-old, 2).Joined()
			wantLogEverywhere(t, c, "e f keys=6")
		})
	}
}

func TestStateBelowExpect(t *testing.T) {
	for name, x := range map[string]struct {
		peer func(*Node)
		want agree.State
	}{
		"beside a ready owner":   {func(*Node) {}, agree.Joining},
		"beside a ready edge":    {func(n *Node) { n.Role = agree.Edge }, agree.Starting},
		"beside a waiting relay": {func(n *Node) { n.Expect = 3 }, agree.Starting},
	} {
		t.Run(name, func(t *testing.T) {
			onNetwork(t, 0, func(t *testing.T, c *testCluster) {
				c.add("r1", x.peer)
				time.Sleep(10 * time.Second)
				waiting := c.add("r2", func(n *Node) { n.Expect = 3 })
				time.Sleep(time.Minute)
				wantOwnState(t, waiting, x.want)
				if err := waiting.Ready(); err == nil || !strings.Contains(err.Error(), "2 of 3 relays") {
					t.Errorf("the reason is %v, want 2 of 3 relays", err)
				}
				c.add("r3", func(n *Node) { n.Expect = 3 })
				time.Sleep(time.Minute)
				for _, r := range c.relays {
					wantOwnState(t, r, agree.Ready)
				}
			})
		})
	}
}

// Without a history, a relay that is not ready can have the only copy.
func TestRestartsBelowExpectLoseNothing(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, c *testCluster) {
		start := func(name string, expect int) *relay {
			return c.add(name, keyedHistory(""), func(n *Node) { n.Expect = expect })
		}
		first := start("r1", 2)
		<-start("r2", 2).Joined()
		<-first.Joined()
		commitPage(t, first, "t", "a", "b")
		for _, expect := range []int{3, 3, 2, 2} { // a mistake and its correction, relay by relay
			old := c.relays[0]
			must(t, old.Drain(t.Context()))
			old.stop()
			c.relays = c.relays[1:]
			start(old.Name, expect)
			time.Sleep(time.Minute)
		}
		wantLogEverywhere(t, c, "a b keys=2")
	})
}

func TestDrainBelowExpect(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, c *testCluster) {
		first := c.add("r1", func(n *Node) { n.Expect = 2 })
		time.Sleep(time.Minute)
		must(t, first.Drain(t.Context()))
		c.add("r2")
		time.Sleep(time.Minute)
		wantOwnState(t, first, agree.Draining)
	})
}

func wantOwnState(t *testing.T, r *relay, want agree.State) {
	t.Helper()
	if got := r.members.ownState(); got != want {
		t.Errorf("%s is %v, want %v", r.Name, got, want)
	}
}

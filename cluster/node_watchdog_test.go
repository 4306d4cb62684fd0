package cluster

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// hang stops the protocol's goroutine. Pings and gossip go on.
func (r *relay) hang(d time.Duration) { r.post(func() { time.Sleep(d) }) }

// hungNoticed is when the other relays have acted on a hung one.
const hungNoticed = (hungAfter + 2) * watchEvery

func TestTopicsOfAHungMemberFailOver(t *testing.T) {
	for i := range 3 { // the owner, the standby and a follower; it dials all of its links, one, or none
		t.Run(fmt.Sprint("r", i+1), func(t *testing.T) {
			onNetwork(t, 3, func(t *testing.T, c *testCluster) {
				c.relays[0].commitOnce(t, "t", "first")
				c.watching(t, "t")
				hung := c.relays[i]
				others, _ := c.allBut(hung)
				hung.hang(12 * time.Second)
				time.Sleep(hungNoticed)

				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				must(t, others[0].publish(ctx, "t", "second"))
				others[1].wantOnce(t, "t", 2)
				wantVouching(t, true, "t", 3*time.Second, others...)

				hung.wantOnce(t, "t", 2)
				hung.waitMembers(t, 3)
			})
		})
	}
}

func TestHungOwnerLosesNothing(t *testing.T) {
	testWithFault(t, 3, func(_ *testCluster, owner, _ *relay) { owner.hang(15 * time.Second) })
}

func TestOnlyPeerOfAHungMemberCommitsOrMarks(t *testing.T) {
	for i := range 2 {
		t.Run(fmt.Sprint("r", i+1), func(t *testing.T) {
			onNetwork(t, 2, func(t *testing.T, c *testCluster) {
				c.relays[0].commitOnce(t, "t", "first")
				c.watching(t, "t")
				c.relays[i].hang(12 * time.Second)
				time.Sleep(hungNoticed)

				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				peer := c.relays[1-i]
				if err := peer.publish(ctx, "t", "second"); err != nil {
					wantVouching(t, false, "t", 3*time.Second, peer)
				}
			})
		})
	}
}

func TestHungRelayIsNotAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startAlone(t, "", new(logRecorder))
		wantAfter := func(d time.Duration, want error) {
			t.Helper()
			time.Sleep(d)
			if err := r.CheckAlive(); err != want {
				t.Errorf("CheckAlive returns %v, want %v", err, want)
			}
		}
		wantAfter(time.Minute, nil) // it is idle
		r.hang(40 * time.Second)
		wantAfter(27*time.Second, nil)
		wantAfter(5*time.Second, errHung)
		wantAfter(10*time.Second, nil)
	})
}

func TestLongStepIsHungOnlyAfterThirtySeconds(t *testing.T) {
	onNetwork(t, 3, func(t *testing.T, c *testCluster) {
		c.watching(t, "t")
		busy, peer := c.relays[0], c.relays[1]
		busy.post(func() {
			for range 20 {
				time.Sleep(2 * time.Second)
				busy.relay.LinkDown(busy.now, "unknown") // visits each topic
			}
		})
		for second := range 27 {
			time.Sleep(time.Second)
			if !peer.links.linked(busy.Name) {
				t.Fatalf("a busy relay has lost its link after %d s", second+1)
			}
		}
		time.Sleep(5 * time.Second)
		if peer.links.linked(busy.Name) || busy.CheckAlive() == nil {
			t.Error("a step without an end does not count as hung")
		}
	})
}

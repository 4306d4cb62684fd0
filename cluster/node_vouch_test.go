package cluster

import (
	"testing"
	"time"

	"freshet/cluster/agree"
	"freshet/cluster/internal/link"
)

// watching opens a topic at every relay.
func (c *testCluster) watching(t *testing.T, topic string) {
	t.Helper()
	for _, r := range c.relays {
		r.Open(topic)
		r.rings.wait(t, "the log", func() bool { return r.rings.opened[topic] })
	}
}

// wantVouching checks what the relays say of a topic, at every moment of a period.
func wantVouching(t *testing.T, want bool, topic string, period time.Duration, relays ...*relay) {
	t.Helper()
	for began := time.Now(); time.Since(began) <= period; time.Sleep(50 * time.Millisecond) {
		for _, r := range relays {
			if got := r.Vouches(topic); got != want {
				t.Fatalf("after %v, %s vouches for %s: %v, want %v", time.Since(began), r.Name, topic, got, want)
			}
		}
	}
}

func (c *testCluster) allBut(except *relay) (relays []*relay, names []string) {
	for _, r := range c.relays {
		if r != except {
			relays, names = append(relays, r), append(names, r.Name)
		}
	}
	return relays, names
}

func TestVouchesAtRest(t *testing.T) {
	onNetwork(t, 3, func(t *testing.T, c *testCluster) {
		c.relays[0].commitOnce(t, "t", "first")
		c.watching(t, "t")
		c.watching(t, "empty")
		time.Sleep(time.Second)
		wantVouching(t, true, "t", 10*time.Second, c.relays...)
		wantVouching(t, true, "empty", 10*time.Second, c.relays...)
		wantVouching(t, false, "unopened", 0, c.relays...)
	})
}

func TestCutOffOwnerDoesNotVouch(t *testing.T) {
	onNetwork(t, 3, func(t *testing.T, c *testCluster) {
		c.relays[0].commitOnce(t, "t", "first")
		c.watching(t, "t")
		c.watching(t, "empty")
		owner := c.owner("t")
		others, names := c.allBut(owner)

		c.net.Partition([]string{owner.Name}, names)
		time.Sleep(link.MaxSilence + 50*time.Millisecond)
		wantVouching(t, false, "t", 30*time.Second, owner) // also once it has taken the others for dead
		wantVouching(t, false, "empty", 0, owner)
		wantVouching(t, true, "t", time.Second, others...)

		others[0].commitOnce(t, "t", "second")
		c.net.Heal()
		owner.wantOnce(t, "t", 2)
		time.Sleep(5 * time.Second)
		wantVouching(t, true, "t", time.Second, c.relays...)
		wantVouching(t, true, "empty", time.Second, c.relays...)
	})
}

func TestLastRelayVouchesAfterAnEvent(t *testing.T) {
	onNetwork(t, 3, func(t *testing.T, c *testCluster) {
		last := c.relays[0]
		last.commitOnce(t, "t", "first")
		c.watching(t, "t")
		c.net.Kill("r2")
		time.Sleep(30 * time.Second)
		wantVouching(t, true, "t", time.Second, last)
		c.net.Kill("r3")
		time.Sleep(30 * time.Second)
		wantVouching(t, false, "t", time.Second, last)
		last.commitOnce(t, "t", "second")
		wantVouching(t, true, "t", 10*time.Second, last)
	})
}

func TestRelaysThatLeaveAreNotMissed(t *testing.T) {
	onNetwork(t, 3, func(t *testing.T, c *testCluster) {
		last := c.relays[0]
		last.commitOnce(t, "t", "first")
		c.watching(t, "t")
		for _, r := range c.relays[1:] {
			must(t, r.Drain(t.Context()))
			r.stop()
		}
		time.Sleep(30 * time.Second)
		wantVouching(t, true, "t", 10*time.Second, last)
	})
}

func TestEdgeDoesNotVouchForAHungHub(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, c *testCluster) {
		hub := c.add("h", func(n *Node) { n.Role = agree.Hub })
		edge := c.add("e", func(n *Node) { n.Role = agree.Edge })
		hub.waitMembers(t, 2)
		hub.commitOnce(t, "t", "first")
		c.watching(t, "t")
		wantVouching(t, true, "t", time.Second, hub, edge)

		c.net.Pause("h")
		time.Sleep(link.MaxSilence + 50*time.Millisecond)
		wantVouching(t, false, "t", 30*time.Second, edge)
		c.net.Resume("h")
		time.Sleep(30 * time.Second)
		wantVouching(t, true, "t", time.Second, hub, edge)
	})
}

func TestVouchesOverADetour(t *testing.T) {
	onNetwork(t, 3, func(t *testing.T, c *testCluster) {
		c.relays[0].commitOnce(t, "t", "first")
		c.watching(t, "t")
		owner := c.owner("t")
		_, names := c.allBut(owner)
		c.net.Partition([]string{owner.Name}, names[:1])
		time.Sleep(10 * time.Second)
		wantVouching(t, true, "t", 10*time.Second, c.relays...)
	})
}

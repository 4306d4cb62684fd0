package cluster

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"freshet/cluster/agree"
	"freshet/ringbuf"
)

func (r *relay) wantReady(t *testing.T, within time.Duration) {
	t.Helper()
	began := time.Now()
	select {
	case <-r.Joined():
		t.Logf("%s is ready after %v", r.Name, time.Since(began))
	case <-time.After(within):
		t.Fatalf("%s is not ready after %v: %v", r.Name, within, r.Ready())
	}
}

// commitOnce publishes without retrying.
func (r *relay) commitOnce(t *testing.T, topic, key string) {
	t.Helper()
	began := time.Now()
	if _, _, _, err := r.Commit(t.Context(), topic, key, 0, []ringbuf.Entry{{Body: []byte("data: " + key + "\n")}}); err != nil {
		t.Fatalf("publish %q at %s: %v", key, r.Name, err)
	}
	t.Logf("%q took %v", key, time.Since(began))
}

func TestReadyAmongThirtyDistantRelays(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	t.Parallel()
	onNetwork(t, 0, func(t *testing.T, c *testCluster) {
		oneSeed := func(n *Node) { n.Join = n.Join[:min(1, len(n.Join))] }
		for i := range 30 {
			c.add(fmt.Sprint("r", i), oneSeed)
		}
		for _, r := range c.relays {
			<-r.Joined()
		}
		for _, delay := range []time.Duration{95 * time.Millisecond, 200 * time.Millisecond} {
			name := []string{fmt.Sprint("r", delay)}
			c.net.Host(name[0])
			c.net.Delay(name, nil, delay, delay/4)
			c.net.Delay(nil, name, delay, delay/4)
			c.add(name[0], oneSeed).wantReady(t, 10*time.Second)
		}
	})
}

// Everything that has a timeout works between three regions, each with a hub and an edge.
func TestTimeoutsAllowForLatency(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	t.Parallel()
	for _, ms := range []time.Duration{20, 50, 100, 150, 200} {
		delay := ms * time.Millisecond
		t.Run(delay.String(), func(t *testing.T) {
			onNetwork(t, 0, func(t *testing.T, c *testCluster) { testWithLatency(t, c, delay) })
		})
	}
}

// addRegions starts three regions that are delay apart, each with a hub and an edge.
func addRegions(t *testing.T, c *testCluster, delay, jitter time.Duration, log *logRecorder) (hubs, edges []*relay) {
	names := []string{"h0", "h1", "h2", "e0", "e1", "e2"}
	for _, name := range names {
		c.net.Host(name)
	}
	c.net.Delay(nil, nil, delay, jitter)
	for i := range 3 {
		region := []string{names[i], names[i+3]}
		c.net.Delay(region, region, time.Millisecond, 0)
	}
	for i, name := range names {
		c.add(name, func(n *Node) {
			n.Region, n.Role, n.Log = name[1:], []agree.Role{agree.Hub, agree.Edge}[i/3], log.logger()
			n.Answers = Answers{"echo": func(s string) any { return s }}
		})
	}
	for _, r := range c.relays {
		r.wantReady(t, 10*time.Second)
	}
	time.Sleep(5 * time.Second)
	return c.relays[:3], c.relays[3:]
}

// commitThroughDetour publishes just after the link to the owner was cut. A trip between two regions takes up to trip.
//
// The first relay to answer carries the detour. Rarely that is one of the third region, which doubles the trips for
// the detour's handshake and for the publish. If those outlast a publish, the publisher must repeat it once.
func (r *relay) commitThroughDetour(t *testing.T, trip time.Duration) {
	t.Helper()
	const (
		key      = "through a detour"
		silence  = 3 * time.Second // until the link ends
		trips    = 2*2 + 2*2 + 2   // the handshake, the publish, and the standby's copy
		patience = 5 * time.Second
	)
	if silence+trips*trip > patience {
		_, _, _, err := r.Commit(t.Context(), "t", key, 0, []ringbuf.Entry{{Body: []byte("data: " + key + "\n")}})
		if !errors.Is(err, ErrNoOwner) {
			must(t, err)
			return
		}
	}
	r.commitOnce(t, "t", key)
}

func testWithLatency(t *testing.T, c *testCluster, delay time.Duration) {
	var log logRecorder
	hubs, edges := addRegions(t, c, delay, delay/4, &log)

	warnings := len(log.lines("level=WARN")) // an edge may have started before any hub
	for i, r := range edges {
		r.commitOnce(t, nthTopic(i), "first event of a topic")
		began := time.Now()
		r.Open("t")
		r.rings.wait(t, "the log", func() bool { return r.rings.opened["t"] })
		if took := time.Since(began); took > 4*time.Second { // subscribers wait for 5 s
			t.Errorf("%s opened a topic in %v", r.Name, took)
		}
	}
	edges[0].commitOnce(t, "t", "healthy")
	if got := Ask[string](t.Context(), edges[0].Node, func(string) string { return "echo/x" }); len(got) != 5 {
		t.Errorf("of 5 relays, these answered: %v", got)
	}
	time.Sleep(30 * time.Second)
	for _, alarm := range []string{"relay lost", "Refuting", "misconfigured"} {
		log.want(t, alarm, 0)
	}
	log.want(t, "level=WARN", warnings)

	owner := c.owner("t")
	far := edges[(slices.Index(hubs, owner)+1)%3]
	c.net.Partition([]string{owner.Name}, []string{far.Name})
	far.commitThroughDetour(t, delay+delay/4)
	c.net.Heal()
	time.Sleep(5 * time.Second)

	c.net.Pause(owner.Name)
	far.commitOnce(t, "t", "during a failover")
	time.Sleep(10 * time.Second)
	c.net.Resume(owner.Name)
	time.Sleep(20 * time.Second)

	owner = c.owner("t")
	began := time.Now()
	must(t, owner.Drain(t.Context()))
	if took := time.Since(began); took > 5*time.Second {
		t.Errorf("the drain took %v", took)
	}
	owner.stop()
	far.commitOnce(t, "t", "after a drain")
	for _, r := range edges {
		r.wantOnce(t, "t", 4)
	}
}

// Two regions reach each other only through the third, which doubles their distance. The three cuts put
// the publisher, the standby or a follower behind that detour.
func TestDetourThroughAThirdRegion(t *testing.T) {
	t.Parallel()
	for _, cut := range [][2]string{{"0", "1"}, {"1", "2"}, {"2", "0"}} {
		t.Run(cut[0]+"-"+cut[1], func(t *testing.T) {
			onNetwork(t, 0, func(t *testing.T, c *testCluster) {
				hubs, edges := addRegions(t, c, 200*time.Millisecond, 0, new(logRecorder))
				hubs[0].commitOnce(t, "t", "healthy")
				c.net.Partition([]string{"h" + cut[0], "e" + cut[0]}, []string{"h" + cut[1], "e" + cut[1]})
				time.Sleep(15 * time.Second)

				for i, r := range c.relays {
					r.commitOnce(t, "t", "from "+r.Name)
					r.commitOnce(t, nthTopic(i), "first event of a topic")
				}
				for _, r := range edges {
					r.Open("t")
					r.wantOnce(t, "t", 1+len(c.relays))
				}
			})
		})
	}
}

// Edges keep their topics through an outage that outlasts Linger and Forget, and restore a hub from them.
func TestEdgesOutlastTheirHubs(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, c *testCluster) {
		hub := c.add("h", func(n *Node) { n.Role = agree.Hub })
		for _, name := range []string{"e1", "e2"} {
			c.add(name, func(n *Node) { n.Role, n.Region, n.Forget = agree.Edge, "far", time.Minute })
		}
		hub.waitMembers(t, 3)
		hub.commitOnce(t, "t", "before")
		edges := c.relays[1:]
		for _, r := range edges {
			r.Open("t")
			r.wantOnce(t, "t", 1)
			r.Close("t")
		}
		wantCutOff := func(want ...string) {
			t.Helper()
			for _, r := range edges {
				must(t, r.CheckServing())
				r.rings.wait(t, "the log", func() bool { return r.rings.opened["t"] })
				if got, err := r.CutOff(t.Context()); err != nil || !slices.Equal(got, want) {
					t.Errorf("%s is cut off from %v (%v), want %v", r.Name, got, err, want)
				}
			}
		}
		wantCutOff()
		c.net.Kill("h")
		time.Sleep(3 * time.Minute)
		wantCutOff("t")

		hub = c.add("h2", func(n *Node) { n.Role = agree.Hub })
		hub.wantReady(t, 10*time.Second)
		wantCutOff()
		hub.commitOnce(t, "t", "after")
		for _, r := range c.relays[1:] {
			r.wantOnce(t, "t", 2)
		}
	})
}

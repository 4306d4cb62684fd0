package cluster

import (
	"testing"
	"time"
)

// r1 and r3 have no link, and take each other for dead while r2 is down. They meet as soon as it returns.
func TestReturnOfTheRelayInBetween(t *testing.T) {
	t.Parallel()
	for _, seconds := range []time.Duration{6, 13, 20, 27, 60} { // gossip forgets the dead after 30
		away := seconds * time.Second
		t.Run(away.String(), func(t *testing.T) {
			onNetwork(t, 3, func(t *testing.T, c *testCluster) { testReturnInBetween(t, c, away) })
		})
	}
}

func testReturnInBetween(t *testing.T, c *testCluster, away time.Duration) {
	const topics = 6
	ends := []*relay{c.relays[0], c.relays[2]}
	publish := func(when string) {
		for _, r := range ends {
			for i := range topics {
				r.Open(nthTopic(i))
				r.commitOnce(t, nthTopic(i), when+" at "+r.Name)
			}
		}
	}
	c.net.Partition([]string{"r1"}, []string{"r3"})
	time.Sleep(10 * time.Second)
	publish("before")
	c.net.Kill("r2")
	time.Sleep(away)
	publish("apart")

	began := time.Now()
	c.add("r2")
	for _, r := range ends {
		for i := range topics {
			r.wantOnce(t, nthTopic(i), 4)
		}
	}
	if took := time.Since(began); took > 4*time.Second {
		t.Errorf("the logs were merged after %v", took)
	}
	publish("after")
}

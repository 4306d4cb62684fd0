package story

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"freshet/cluster/rest"
	"freshet/cmd/freshet/admin"
	"freshet/cmd/freshet/config"
)

// restWindow is how long a cluster must do nothing at the end of a story. Slower loops are left to
// the tests in virtual time.
const restWindow = 100 * time.Millisecond

// unrested has, by test, the clusterStage that checkRest has yet to see at rest.
var unrested sync.Map

// checkRest wants a story's cluster to come to rest. It is a cleanup that precedes those of watchers
// and relays, so idle viewers are still there. While clients or providers are active, it leaves the
// check to its next call.
func checkRest(t testing.TB) {
	stage, found := unrested.Load(t)
	if !found || t.Failed() {
		return
	}
	s := stage.(*clusterStage)
	deadline := time.Now().Add(patience)
	for before := s.readWork(); ; {
		time.Sleep(restWindow)
		after := s.readWork()
		err := rest.Check(before.Counts, after.Counts, restWindow)
		switch {
		case after.delayed > 0:
			t.Errorf("%v takeovers met the limit of their topic", after.delayed)
		case err == nil:
		case after.inputs != before.inputs || after.publishing:
			t.Log("the cluster has input, and need not rest yet")
			return
		case time.Now().Before(deadline):
			before = after
			continue
		default:
			t.Error(err)
		}
		unrested.Delete(t)
		return
	}
}

// work is what the running relays have done, and what they were asked to do.
type work struct {
	rest.Counts
	delayed    float64 // takeovers
	inputs     float64 // requests of clients, and traffic with providers
	publishing bool
}

func (s *clusterStage) readWork() (w work) {
	for _, m := range s.running() {
		series, err := admin.Metrics(context.Background(), m.admin)
		if err != nil {
			s.t.Errorf("%s: %v", m.name, err)
			continue
		}
		sums := map[string]float64{}
		for name, value := range series {
			name, _, _ = strings.Cut(name, "{")
			sums[name] += value
		}
		if err := w.Add(sums); err != nil {
			s.t.Errorf("%s: %v", m.name, err)
		}
		w.delayed += sums["freshet_cluster_delayed_takeovers_total"]
		w.inputs += sums["freshet_relay_publishes_total"] + sums["freshet_relay_subscribes_total"]
		w.inputs += sums["freshet_origin_attempts_total"] + sums["freshet_origin_events_total"]
		w.publishing = w.publishing || sums["freshet_relay_publishes_in_flight"] > 0
	}
	return w
}

// Match pages are opened before kick-off, some of them at the relay that would be the standby.
func TestClusterStoryIdleViewers(t *testing.T) {
	t.Parallel()
	s := newClusterStage(t, 3, func(c *config.Config) {
		c.Views = []config.View{{Match: "matches/*", Prefix: "delayed/", Delay: 15 * time.Minute}}
	})
	const matches = 24
	for i := range matches {
		topic := fmt.Sprint("matches/", i)
		watch(t, topic, topic, manners[0], s.members[0].at).awaitLive()
	}
	checkRest(t)
	takeovers := 0.0
	for _, m := range s.members {
		takeovers += m.changes("takeover")
	}
	if takeovers > 2*matches {
		t.Errorf("%v takeovers of %d topics", takeovers, matches)
	}
}

package cluster

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"freshet/cluster/agree"
	"freshet/ringbuf"
)

// notices returns events without keys.
func (w *farWorld) notices(n int) []ringbuf.Entry {
	entries := w.quotes(n, 1)
	for i := range entries {
		entries[i].Body = bytes.TrimPrefix(entries[i].Body, []byte("key: k0\n"))
	}
	return entries
}

// openAccounts has the first edge follow "odds", and topics without keys that cross the same link.
func (w *farWorld) openAccounts(t *testing.T, n int) (accounts []string) {
	for i := 0; len(accounts) < n; i++ {
		if topic := fmt.Sprint("account", i); farPath(topic) == farPath("odds") {
			accounts = append(accounts, topic)
			w.commit(t, topic, w.notices(1))
			w.edges[0].await(t, topic)
		}
	}
	w.commit(t, "odds", w.quotes(10, 10))
	w.edges[0].await(t, "odds")
	return accounts
}

func (r farRelay) wantWithoutSkip(t *testing.T, topics []string, head uint64) {
	t.Helper()
	for _, topic := range topics {
		if log, _ := r.logs.log(topic); log.Head().Seq != head || log.FollowsSkip() {
			t.Errorf("%s is at event %d, want %d; it has skipped: %v", topic, log.Head().Seq, head, log.FollowsSkip())
		}
	}
}

// The odds take a fifth of the path. The burst needs the rest for about 20 s.
func TestOddsStayCurrentWhileNoticesCatchUp(t *testing.T) {
	inFarWorld(t, func(t *testing.T, w *farWorld) {
		accounts, edge := w.openAccounts(t, 30), w.edges[0]
		w.net.Throttle(hubNames, edgeNames, 60_000)
		for range 10 {
			for _, topic := range accounts {
				w.commit(t, topic, w.notices(30))
			}
		}
		for step := range 280 {
			w.commit(t, "odds", w.quotes(10, 10))
			time.Sleep(100 * time.Millisecond)
			if age := edge.age("odds"); age > 4*time.Second || step > 60 && !edge.Vouches("odds") {
				t.Fatalf("step %d: the odds are %v old; the edge vouches: %v", step, age, edge.Vouches("odds"))
			}
			if step == 100 && edge.Vouches(accounts[0]) {
				t.Error("the edge vouches for a topic that is ten seconds late")
			}
		}
		edge.wantWithoutSkip(t, accounts, 301)
	})
}

// The notices need over half of the path, and two boards would take all of it.
func TestNoticesStopYieldingBeforeTheyAreEvicted(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	inFarWorld(t, func(t *testing.T, w *farWorld) {
		topics, edge := w.openAccounts(t, 6), w.edges[0]
		accounts, secondBoard := topics[:5], topics[5]
		w.net.Throttle(hubNames, edgeNames, 150_000)
		first := map[string]*ringbuf.Ring{}
		for _, topic := range accounts {
			first[topic], _ = edge.logs.log(topic)
			for range 40 {
				w.commit(t, topic, w.notices(50))
			}
		}
		for range 240 {
			w.commit(t, "odds", w.quotes(180, 10))
			w.commit(t, secondBoard, w.quotes(180, 10))
			for _, topic := range accounts {
				w.commit(t, topic, w.notices(45))
			}
			time.Sleep(250 * time.Millisecond)
		}
		time.Sleep(30 * time.Second)
		for topic, log := range first { // a skip replaces the ring
			if head := log.Head().Seq; head != 12_801 {
				t.Errorf("%s has skipped after event %d", topic, head)
			}
		}
		if testutil.ToFloat64(edge.lag.skips) == 0 {
			t.Error("the odds have not filled the path")
		}
	})
}

// Two regions lack 13 MB each.
func TestSlowLinksShareABudgetAndSkipNothing(t *testing.T) {
	const events = 130
	const skipAge, lateBudget, fairPart = 8 * time.Second, 16 << 20, 16 << 10 // as in package link
	onNetwork(t, 0, func(t *testing.T, c *testCluster) {
		w := &farWorld{testCluster: c}
		w.hubs = []farRelay{c.addFar("h1", "near", agree.Hub), c.addFar("h2", "near", agree.Hub)}
		w.edges = []farRelay{c.addFar("e1", "east", agree.Edge), c.addFar("e2", "west", agree.Edge)}
		for _, r := range c.relays {
			r.waitMembers(t, 4)
		}
		time.Sleep(10 * time.Second)
		noise := make([]byte, 50_000)
		_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
		event := []ringbuf.Entry{{Body: fmt.Appendf(nil, "data: %x\n", noise)}}
		w.commit(t, "t", event)
		for _, edge := range w.edges {
			edge.await(t, "t")
		}
		c.net.Throttle(hubNames, edgeNames, 50_000)
		for range events {
			w.commit(t, "t", event)
		}
		time.Sleep(skipAge + time.Second)
		held := 0
		for _, hub := range w.hubs {
			for _, l := range hub.links.current() {
				held += l.Pending()
			}
		}
		if held < lateBudget/2 || held > lateBudget+4*fairPart || w.edges[0].Vouches("t") {
			t.Errorf("the links hold %d bytes, want nearly %d; the edge vouches: %v", held, lateBudget, w.edges[0].Vouches("t"))
		}
		c.net.Throttle(hubNames, edgeNames, 0)
		time.Sleep(3 * time.Second)
		for _, edge := range w.edges {
			edge.wantWithoutSkip(t, []string{"t"}, 1+events)
		}
	})
}

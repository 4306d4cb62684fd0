package cluster

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"freshet/cluster/agree"
	"freshet/cluster/internal/link"
	"freshet/ringbuf"
)

const farOneWay = 140 * time.Millisecond

// farRings has the logs of a relay that can open them at the state.
type farRings struct {
	silentRings
	mu         sync.Mutex
	logs       map[string]*ringbuf.Ring
	lacksOlder map[string]bool
}

func (s *farRings) set(topic string, log *ringbuf.Ring) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.logs[topic] = log
}

func (s *farRings) LogOpened(topic string, log *ringbuf.Ring) { s.set(topic, log) }

func (s *farRings) LogReplaced(topic string, log *ringbuf.Ring, _ ringbuf.Growth, _ func(ringbuf.Place) ringbuf.Route) {
	s.set(topic, log)
}

func (s *farRings) LogLacksOlder(topic string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lacksOlder[topic] = true
}

func (s *farRings) LogBackfilled(topic string, log *ringbuf.Ring) {
	if log != nil {
		s.set(topic, log)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lacksOlder[topic] = false
}

// log returns a topic's log; nil: it is not open.
func (s *farRings) log(topic string) (_ *ringbuf.Ring, lacksOlder bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.logs[topic], s.lacksOlder[topic]
}

type lockedBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *lockedBuffer) count(text string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Count(b.text.String(), text)
}

type farRelay struct {
	*relay
	logs   *farRings
	output *lockedBuffer
}

// age returns how old the newest event of a topic is.
func (r farRelay) age(topic string) time.Duration {
	log, _ := r.logs.log(topic)
	return time.Since(log.LastEvent())
}

func (r farRelay) await(t *testing.T, topic string) (log *ringbuf.Ring, lacksOlder bool) {
	t.Helper()
	r.Open(topic)
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(10 * time.Millisecond) {
		if log, lacksOlder = r.logs.log(topic); log != nil {
			return log, lacksOlder
		}
	}
	t.Fatalf("%s has not opened %s", r.Name, topic)
	return nil, false
}

// A farWorld has two hubs, and two edges in a distant region.
type farWorld struct {
	*testCluster
	hubs, edges []farRelay
	random      *rand.ChaCha8
}

var hubNames, edgeNames = []string{"h1", "h2"}, []string{"e1", "e2"}

func (c *testCluster) addFar(name, region string, role agree.Role) farRelay {
	r := farRelay{logs: &farRings{logs: map[string]*ringbuf.Ring{}, lacksOlder: map[string]bool{}}, output: new(lockedBuffer)}
	r.relay = c.add(name, func(n *Node) {
		n.Region, n.Role, n.Rings = region, role, r.logs
		n.Limits = agree.Limits{Events: 4096, Keys: 1000}
		n.Log = slog.New(slog.NewTextHandler(r.output, nil))
	})
	return r
}

func inFarWorld(t *testing.T, test func(t *testing.T, w *farWorld)) {
	onNetwork(t, 0, func(t *testing.T, c *testCluster) {
		w := &farWorld{testCluster: c, random: rand.NewChaCha8([32]byte{})}
		for _, name := range hubNames {
			w.hubs = append(w.hubs, c.addFar(name, "near", agree.Hub))
		}
		for _, name := range edgeNames {
			w.edges = append(w.edges, c.addFar(name, "far", agree.Edge))
		}
		for _, r := range c.relays {
			r.waitMembers(t, 4)
		}
		c.net.Delay(hubNames, edgeNames, farOneWay, 0)
		c.net.Delay(edgeNames, hubNames, farOneWay, 0)
		time.Sleep(10 * time.Second)
		test(t, w)
	})
}

// quotes returns events of 200 bytes that hardly compress.
func (w *farWorld) quotes(n, keys int) []ringbuf.Entry {
	entries := make([]ringbuf.Entry, n)
	for i := range entries {
		var noise [90]byte
		_, _ = w.random.Read(noise[:])
		entries[i].Body = fmt.Appendf(nil, "key: k%d\ndata: %x\n", i%keys, noise)
	}
	return entries
}

func (w *farWorld) commit(t *testing.T, topic string, entries []ringbuf.Entry) {
	t.Helper()
	_, _, _, err := w.hubs[0].Commit(context.Background(), topic, "", 0, entries)
	must(t, err)
}

func farMembers() (members []agree.Member) {
	for i := range hubNames {
		members = append(members, agree.Member{Name: hubNames[i], Region: "near", Role: agree.Hub, State: agree.Ready},
			agree.Member{Name: edgeNames[i], Region: "far", Role: agree.Edge, State: agree.Ready})
	}
	return members
}

// farPath names a topic's owner, and its parent among the edges.
func farPath(topic string) string {
	members := farMembers()
	return agree.First(topic, members) + agree.Regional(topic, "far", members)[0].Name
}

// sibling returns a new topic with the same owner and the same parent among the edges.
func sibling(topic string) string {
	for i := 0; ; i++ {
		if other := fmt.Sprint("quiet", i); farPath(other) == farPath(topic) {
			return other
		}
	}
}

// A ticker needs four times what the path carries.
func TestEdgesBehindASlowPath(t *testing.T) {
	inFarWorld(t, func(t *testing.T, w *farWorld) {
		quiet := sibling("ticker")
		for _, topic := range []string{"ticker", quiet} {
			w.commit(t, topic, w.quotes(50, 50))
			for _, edge := range w.edges {
				edge.await(t, topic)
			}
		}
		w.net.Throttle(hubNames, edgeNames, 30_000)
		var wasCounted [2]bool
		for step := range 400 {
			w.commit(t, "ticker", w.quotes(100, 50))
			w.commit(t, quiet, w.quotes(1, 1))
			time.Sleep(100 * time.Millisecond)
			for i, edge := range w.edges {
				age := edge.age("ticker")
				if edge.Vouches("ticker") && age > 3500*time.Millisecond || age > 12*time.Second {
					t.Fatalf("step %d: the ticker is %v old at %s, which vouches: %v", step, age, edge.Name, edge.Vouches("ticker"))
				}
				if age := edge.age(quiet); age > 2*time.Second || !edge.Vouches(quiet) {
					t.Fatalf("step %d: the quiet topic is %v old at %s, which vouches: %v", step, age, edge.Name, edge.Vouches(quiet))
				}
				wasCounted[i] = wasCounted[i] || testutil.ToFloat64(edge.lag.behind) == 1
			}
		}
		w.net.Throttle(hubNames, edgeNames, 0)
		time.Sleep(20 * time.Second)
		want, _ := w.hubs[0].await(t, "ticker")
		for i, edge := range w.edges {
			log, _ := edge.logs.log("ticker")
			if log.Head() != want.Head() || log.Keys() != 50 || !edge.Vouches("ticker") {
				t.Errorf("%s ends at %v with %d keys, want %v and 50", edge.Name, log.Head(), log.Keys(), want.Head())
			}
			skips, behind := testutil.ToFloat64(edge.lag.skips), testutil.ToFloat64(edge.lag.behind)
			if skips < 2 || skips > 5 || behind != 0 || !wasCounted[i] {
				t.Errorf("%s counts %v skips and %v topics behind, and has counted one: %v", edge.Name, skips, behind, wasCounted[i])
			}
			for _, line := range []string{"topics are behind", "skipped events", "topics have caught up"} {
				if n := edge.output.count(line); n != 1 {
					t.Errorf("%s has logged %q %d times, want once", edge.Name, line, n)
				}
			}
		}
	})
}

// The burst is larger than the log, and takes five seconds.
func TestABurstMakesNoEdgeSkip(t *testing.T) {
	inFarWorld(t, func(t *testing.T, w *farWorld) {
		w.commit(t, "t", w.quotes(1, 1))
		first, _ := w.edges[0].await(t, "t")
		second, _ := w.edges[1].await(t, "t")
		w.net.Throttle(hubNames, edgeNames, 140_000)
		for range 60 {
			w.commit(t, "t", w.quotes(100, 50))
		}
		time.Sleep(20 * time.Second)
		if first.Head().Seq != 6001 || second.Head().Seq != 6001 {
			t.Errorf("the edges' first logs end at %v and %v, want event 6001", first.Head(), second.Head())
		}
	})
}

// The region's parent has a link that works, but late. Its follower's link is perfect.
func TestALinksLagReachesTheSecondEdge(t *testing.T) {
	inFarWorld(t, func(t *testing.T, w *farWorld) {
		w.commit(t, "t", w.quotes(1, 1))
		for _, edge := range w.edges {
			edge.await(t, "t")
		}
		wantVouching(t, true, "t", 10*time.Second, w.edges[0].relay, w.edges[1].relay)
		for delay := farOneWay; delay < 4*time.Second; delay += 200 * time.Millisecond {
			w.net.Delay(hubNames, edgeNames, delay, 0)
			time.Sleep(link.PingEvery)
		}
		time.Sleep(5 * time.Second)
		wantVouching(t, false, "t", 3*time.Second, w.edges[0].relay, w.edges[1].relay)
		w.net.Delay(hubNames, edgeNames, farOneWay, 0)
		time.Sleep(20 * time.Second)
		wantVouching(t, true, "t", 10*time.Second, w.edges[0].relay, w.edges[1].relay)
	})
}

func TestAnEdgeGetsTheStateFirst(t *testing.T) {
	inFarWorld(t, func(t *testing.T, w *farWorld) {
		w.commit(t, "t", w.quotes(4000, 5))
		w.net.Throttle(hubNames, edgeNames, 100_000)
		began := time.Now()
		for _, edge := range w.edges {
			if log, lacksOlder := edge.await(t, "t"); log.Keys() != 5 || !lacksOlder {
				t.Errorf("%s opens the log with %d keys; it lacks older events: %v", edge.Name, log.Keys(), lacksOlder)
			}
		}
		if took := time.Since(began); took > 4*farOneWay {
			t.Errorf("the edges had the state after %v, want two round trips", took)
		}
		for range 90 { // the older events hold up no new one
			w.commit(t, "t", w.quotes(1, 1))
			time.Sleep(100 * time.Millisecond)
			if age := w.edges[0].age("t"); age > time.Second {
				t.Fatalf("the newest event is %v old", age)
			}
		}
		time.Sleep(time.Second)
		want, _ := w.hubs[0].await(t, "t")
		for _, edge := range w.edges {
			log, lacksOlder := edge.logs.log("t")
			if got := readLog(log, 0); lacksOlder || fmt.Sprint(got) != fmt.Sprint(readLog(want, 0)) || log.Keys() != 5 {
				t.Errorf("%s has %d events and %d keys, want the hub's %d and 5", edge.Name, len(got), log.Keys(), want.Len())
			}
		}
	})
}

// TCP can take two seconds to repair a loss on a long path.
func TestAFarEdgeOutlastsAStall(t *testing.T) {
	inFarWorld(t, func(t *testing.T, w *farWorld) {
		w.commit(t, "t", w.quotes(1, 1))
		for _, edge := range w.edges {
			edge.await(t, "t")
		}
		w.net.Cut(hubNames, edgeNames)
		wantVouching(t, true, "t", 2*time.Second, w.edges[0].relay, w.edges[1].relay)
		w.net.Heal()
		wantVouching(t, true, "t", 10*time.Second, w.edges[0].relay, w.edges[1].relay)
		for _, edge := range w.edges {
			for _, hub := range hubNames {
				if links := edge.links.status(hub).Links; links != 1 {
					t.Errorf("%s has had %d links to %s", edge.Name, links, hub)
				}
			}
		}
	})
}

// A relay that still has a link to the owner prevents a takeover.
func TestAnEdgesPatienceProlongsNoFailover(t *testing.T) {
	inFarWorld(t, func(t *testing.T, w *farWorld) {
		w.commit(t, "t", w.quotes(1, 1))
		for _, edge := range w.edges {
			edge.await(t, "t")
		}
		time.Sleep(5 * time.Second)
		status, _, err := w.hubs[0].Topic(t.Context(), "t")
		must(t, err)
		if status.Owner == w.hubs[0].Name {
			w.hubs[0], w.hubs[1] = w.hubs[1], w.hubs[0]
		}
		w.net.Pause(status.Owner)
		defer w.net.Resume(status.Owner)
		began := time.Now()
		w.commit(t, "t", w.quotes(1, 1))
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("the publish took %v", took)
		}
		time.Sleep(3*time.Second - time.Since(began))
		for _, edge := range w.edges {
			if log, _ := edge.logs.log("t"); log.Head().Seq != 2 {
				t.Errorf("after three seconds, %s is at %v", edge.Name, log.Head())
			}
		}
	})
}

func TestWarningOfDistantOwners(t *testing.T) {
	for _, x := range []struct {
		name     string
		oneWay   time.Duration
		roles    [2]agree.Role
		warnings int
	}{
		{"far", 15 * time.Millisecond, [2]agree.Role{agree.Any, agree.Any}, 1},
		{"near", 5 * time.Millisecond, [2]agree.Role{agree.Any, agree.Any}, 0},
		{"a far hub", 15 * time.Millisecond, [2]agree.Role{agree.Any, agree.Hub}, 0},
		{"a far edge", 15 * time.Millisecond, [2]agree.Role{agree.Any, agree.Edge}, 0},
	} {
		t.Run(x.name, func(t *testing.T) {
			onNetwork(t, 0, func(t *testing.T, c *testCluster) {
				c.net.Host("a")
				c.net.Host("b")
				c.net.Delay(nil, nil, x.oneWay, 0)
				a := c.addFar("a", "", x.roles[0])
				c.addFar("b", "", x.roles[1])
				time.Sleep(2 * time.Minute)
				if got := a.output.count("set cluster.role, see docs/operations/regions.md"); got != x.warnings {
					t.Errorf("%d warnings, want %d", got, x.warnings)
				}
			})
		})
	}
}

// The cluster's own logs, such as that of revocations, have no state that could stand in for their entries.
func TestAnEdgeSkipsNoInternalLog(t *testing.T) {
	const log, count = "access:revoked", 3000
	onNetwork(t, 0, func(t *testing.T, c *testCluster) {
		w := &farWorld{testCluster: c, random: rand.NewChaCha8([32]byte{})}
		w.hubs = []farRelay{c.addFar("h1", "near", agree.Hub), c.addFar("h2", "near", agree.Hub)}
		var got atomic.Int64
		edge := c.add("e1", func(n *Node) {
			n.Region, n.Role, n.Limits = "far", agree.Edge, agree.Limits{Events: 4096}
			n.LogHandlers = map[string]func(string, []agree.Entry){
				"access": func(_ string, entries []agree.Entry) { got.Add(int64(len(entries))) },
			}
		})
		for _, r := range c.relays {
			r.waitMembers(t, 3)
		}
		edge.Pin(log)
		time.Sleep(10 * time.Second)
		c.net.Throttle(hubNames, []string{"e1"}, 20_000)
		for range count / 100 {
			w.commit(t, log, w.quotes(100, 50))
		}
		time.Sleep(time.Minute)
		if got.Load() != count {
			t.Errorf("the edge got %d entries, want %d", got.Load(), count)
		}
	})
}

// The path carries so little that each state is old when it arrives. The region's parent passes it on at once.
func TestNoEdgeVouchesForAStateThatWasLongOnItsWay(t *testing.T) {
	inFarWorld(t, func(t *testing.T, w *farWorld) {
		w.commit(t, "ticker", w.quotes(2000, 2000))
		for _, edge := range w.edges {
			edge.await(t, "ticker")
		}
		w.net.Throttle(hubNames, edgeNames, 20_000)
		for step := range 1200 {
			w.commit(t, "ticker", w.quotes(25, 25))
			time.Sleep(50 * time.Millisecond)
			for _, edge := range w.edges {
				age := edge.age("ticker")
				if edge.Vouches("ticker") && age > 3500*time.Millisecond {
					t.Fatalf("step %d: %s vouches for a log that is %v old", step, edge.Name, age)
				}
				if age > 8*time.Second && testutil.ToFloat64(edge.lag.behind) == 0 {
					t.Fatalf("step %d: %s counts no topic as behind, with a log that is %v old", step, edge.Name, age)
				}
			}
		}
		if skips := testutil.ToFloat64(w.edges[0].lag.skips); skips < 2 {
			t.Errorf("%v skips", skips)
		}
	})
}

func TestFirstViewerAtASecondEdgeIsToldOfItsParentsLag(t *testing.T) {
	inFarWorld(t, func(t *testing.T, w *farWorld) {
		parent, second := w.edges[0], w.edges[1]
		if agree.Regional("ticker", "far", farMembers())[0].Name != parent.Name {
			parent, second = second, parent
		}
		w.commit(t, "ticker", w.quotes(50, 50))
		parent.await(t, "ticker")
		w.net.Throttle(hubNames, edgeNames, 30_000)
		for range 70 {
			w.commit(t, "ticker", w.quotes(100, 50))
			time.Sleep(100 * time.Millisecond)
		}
		second.await(t, "ticker")
		if age := second.age("ticker"); age < 4*time.Second || second.Vouches("ticker") {
			t.Errorf("the log is %v old, and the edge vouches: %v", age, second.Vouches("ticker"))
		}
	})
}

// The state takes more than eight seconds, so the events behind it are always old enough for the next skip.
func TestAnEdgeCatchesUpBehindALargeState(t *testing.T) {
	inFarWorld(t, func(t *testing.T, w *farWorld) {
		w.commit(t, "ticker", w.quotes(1000, 1000))
		edge := w.edges[0]
		edge.await(t, "ticker")
		w.net.Throttle(hubNames, edgeNames, 8000)
		for range 50 {
			w.commit(t, "ticker", w.quotes(100, 50))
			time.Sleep(100 * time.Millisecond)
		}
		for range 60 {
			w.commit(t, "ticker", w.quotes(1, 1))
			time.Sleep(time.Second)
		}
		if skips := testutil.ToFloat64(edge.lag.skips); skips != 1 || !edge.Vouches("ticker") {
			t.Errorf("after %v skips the ticker is %v old", skips, edge.age("ticker"))
		}
	})
}

// Each burst takes far longer than skipAge. The log holds the first, but not the second.
func TestAnEdgeSkipsEventsWithoutKeysOnlyOnceTheyAreEvicted(t *testing.T) {
	inFarWorld(t, func(t *testing.T, w *farWorld) {
		notify := func(events int) {
			for range events / 100 {
				w.commit(t, "t", w.notices(100))
			}
		}
		notify(100)
		for _, edge := range w.edges {
			edge.await(t, "t")
		}
		w.net.Throttle(hubNames, edgeNames, 15_000)
		for _, burst := range []struct{ events, skips, head int }{{3000, 0, 3100}, {8000, 1, 11_100}} {
			notify(burst.events)
			time.Sleep(40 * time.Second)
			for _, edge := range w.edges {
				log, _ := edge.logs.log("t")
				skips := int(testutil.ToFloat64(edge.lag.skips))
				if skips != burst.skips || int(log.Head().Seq) != burst.head {
					t.Errorf("%s is at %v after %d skips, want %+v", edge.Name, log.Head(), skips, burst)
				}
			}
		}
	})
}

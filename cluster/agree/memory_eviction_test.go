package agree

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"freshet/ringbuf"
)

// retained is a cluster with rules and a memory limit: the hubs a and b, and an edge.
type retained struct {
	*pair
	lost []StateLost
}

func testRules() *ringbuf.Rules {
	limits := Limits{Events: 4096, Bytes: 1 << 20, Keys: 1024, Age: time.Hour}
	return &ringbuf.Rules{Default: ringbuf.Rule{Limits: limits}, List: []ringbuf.Rule{
		{Match: "low/*", Limits: limits, Priority: ringbuf.Low},
		{Match: "high/*", Limits: limits, Priority: ringbuf.High},
		{Match: "short", Limits: Limits{Events: 5, Keys: 100}, Ended: time.Minute},
		{Match: "chat:1", Limits: Limits{Age: 30 * 24 * time.Hour}},
	}}
}

func newRetained(cfg Config, memory int) *retained {
	c := &retained{pair: newPair(cfg)}
	c.decided = func(d Decision, _ string) {
		if d, ok := d.(StateLost); ok {
			c.lost = append(c.lost, d)
		}
	}
	cfg.Name, cfg.Nonce = "edge", 3
	c.relays["edge"] = New(cfg)
	for _, r := range c.relays {
		r.Retain(c.now, testRules(), memory)
		r.View(c.now, []Member{{Name: "a", State: Ready}, {Name: "b", State: Ready}, {Name: "edge", State: Ready, Role: Edge}})
	}
	for _, hub := range []string{"a", "b"} {
		c.relays[hub].LinkUp(c.now, "edge")
		c.relays["edge"].LinkUp(c.now, hub)
	}
	c.pass(5 * time.Second)
	return c
}

// fill publishes events of about 1 KB. They cycle through so many keys; 0 = they have none.
func (c *retained) fill(topic string, events, keys int) {
	entries := make([]Entry, events)
	for i := range entries {
		if keys > 0 {
			entries[i].Body = fmt.Appendf(nil, "key: %d\n", i%keys)
		}
		entries[i].Body = fmt.Appendf(entries[i].Body, "data: %s\n", strings.Repeat("x", 1000))
	}
	c.relays["a"].Publish(c.now, topic, entries, 1)
	c.pass(10 * time.Millisecond)
}

func (c *retained) open(relay, topic string) {
	c.relays[relay].Open(c.now, topic, false)
	c.pass(time.Second)
}

func holdings(r *Relay, topic string) string {
	if r.topics[topic] == nil {
		return "nothing"
	}
	ring := r.topics[topic].log.visibleRing()
	text := fmt.Sprintf("%d events, %d keys", ring.Len(), ring.Keys())
	if ring.Partial() {
		text += ", partial"
	}
	return text
}

// want compares what both hubs, and other relays, hold of a topic.
func (c *retained) want(t *testing.T, topic, want string, others ...string) {
	t.Helper()
	for _, name := range append(others, "a", "b") {
		r := c.relays[name]
		if got := holdings(r, topic); got != want {
			t.Errorf("%s has %s of %s, want %s", name, got, topic, want)
		}
		if r.Usage().Bytes > r.memory.limit {
			t.Errorf("%s uses %d bytes of %d", name, r.Usage().Bytes, r.memory.limit)
		}
	}
}

func TestEvictionOrder(t *testing.T) {
	c := newRetained(Config{}, 1<<20)
	watched := map[string]string{"at/a": "a", "at/b": "b", "at/edge": "edge", "low/watched": "edge"}
	for topic, relay := range watched {
		c.open(relay, topic)
		c.fill(topic, 10, 1)
	}
	c.fill("final", 10, 1)
	c.fill("high/chat", 100, 0)
	c.fill("low/1", 10, 1)

	for i := range 6 {
		c.open("a", fmt.Sprint("ticker/", i))
		c.fill(fmt.Sprint("ticker/", i), 400, 5)
	}
	c.want(t, "low/1", "0 events, 0 keys, partial")
	c.want(t, "final", "10 events, 1 keys")

	for i := range 120 {
		c.fill(fmt.Sprint("plain/", i), 10, 0)
	}
	c.want(t, "final", "0 events, 1 keys")
	c.want(t, "plain/119", "10 events, 0 keys")

	for i := range 600 {
		c.fill(fmt.Sprint("keyed/", i), 1, 1)
	}
	c.open("edge", "final")
	c.want(t, "final", "0 events, 0 keys, partial", "edge")
	c.want(t, "high/chat", "100 events, 0 keys")
	for topic := range watched {
		c.want(t, topic, "10 events, 1 keys")
	}
	if !slices.Contains(c.lost, StateLost{"final", ringbuf.LostToMemory}) {
		t.Error("the loss of a state was not reported")
	}
}

func TestBurstIsDeliveredBeforeEviction(t *testing.T) {
	c := newRetained(Config{}, 2<<20)
	for i := range 220 {
		c.fill(fmt.Sprint("plain/", i), 10, 0)
	}
	c.open("a", "low/1")
	c.open("b", "low/1")
	c.fill("low/1", 80, 0)
	c.want(t, "low/1", "80 events, 0 keys")
	c.pass(3 * time.Second)
	c.want(t, "low/1", "10 events, 0 keys")
}

func TestRulesChangeAndExpire(t *testing.T) {
	c := newRetained(Config{}, 0)
	c.fill("t", 50, 50)
	c.fill("chat;1", 3, 0)
	c.fill("short", 10, 0)
	c.relays["a"].Publish(c.now, "short", []Entry{{Kind: End}}, 1)
	c.want(t, "short", "5 events, 0 keys")
	rules := testRules()
	rules.Default.Events, rules.Default.Keys = 10, 20
	for _, r := range c.relays {
		r.Retain(c.now, rules, 0)
	}
	c.settle()
	c.pass(2 * time.Minute)
	c.want(t, "short", "nothing")
	c.want(t, "t", "10 events, 20 keys, partial")
	c.fill("t", 50, 50)
	if lost := (StateLost{"t", ringbuf.LostToKeys}); !slices.Equal(c.lost, []StateLost{lost, lost}) {
		t.Errorf("reported %v, want %v once at each hub", c.lost, lost)
	}
	c.pass(2 * time.Hour)
	c.want(t, "t", "0 events, 20 keys, partial")
	c.relays["a"].Publish(c.now, "t", []Entry{{Kind: Erase}}, 1)
	c.settle()
	c.want(t, "t", "0 events, 0 keys")
	c.pass(29 * 24 * time.Hour)
	c.want(t, "chat;1", "3 events, 0 keys")
	c.pass(2 * 24 * time.Hour)
	if u := c.relays["a"].Usage(); u.Bytes != 0 || u.Partial != 0 {
		t.Errorf("without topics, the usage is %+v", u)
	}
}

func TestDisplacedTopicComesBackPartial(t *testing.T) {
	c := newRetained(Config{Topics: 10}, 0)
	c.fill("high/1", 1, 1)
	c.fill("t", 1, 1)
	for i := range 30 {
		c.fill(fmt.Sprint("plain/", i), 1, 0)
	}
	c.want(t, "high/1", "1 events, 1 keys")
	c.want(t, "t", "nothing")
	c.open("edge", "t")
	if got := holdings(c.relays["edge"], "t"); got != "0 events, 0 keys, partial" {
		t.Errorf("the edge has %s", got)
	}
	c.relays["a"].Publish(c.now, "t", []Entry{{Body: ringbuf.MarkComplete([]byte("key: k\ndata:\n"), 1)}}, 1)
	c.settle()
	c.want(t, "t", "1 events, 1 keys", "edge")
}

func TestEvictionsSurviveRestart(t *testing.T) {
	const topics, memory = 300, 1 << 20
	c := newRetained(Config{History: true}, memory)
	before, after := c.relays["a"], New(Config{Name: "a", History: true})
	after.Retain(c.now, testRules(), memory)
	for i := range topics {
		if c.fill(fmt.Sprint([]string{"t/", "low/"}[i%2], i), 10, 2); i%20 < 19 {
			continue
		}
		pages, _ := before.Record(topics, 1<<30)
		for _, p := range pages {
			m, err := ParseMessage(AppendMessage(nil, p.Page), 0)
			if err != nil {
				t.Fatal(err)
			}
			after.Restore(c.now, m.(Page))
		}
	}
	after.Restored(c.now)
	after.Tick(c.now)
	for name := range before.topics {
		if got, want := holdings(after, name), holdings(before, name); got != want {
			t.Errorf("%s has %s after the restart, and had %s", name, got, want)
		}
	}
	if got := holdings(after, "low/1") + "; " + holdings(after, "t/0"); got != "0 events, 0 keys, partial; 0 events, 2 keys" {
		t.Errorf("the oldest topics have %s, want a state lost only at low priority", got)
	}
}

// Keys change and are removed between the parts, and the ring laps the point of the copy.
func TestLargeStateArrivesInParts(t *testing.T) {
	c := newRetained(Config{}, 0)
	c.fill("short", 100, 100)
	a, edge := c.relays["a"], c.relays["edge"]
	a.statePart, c.relays["b"].statePart = 5000, 5000
	edge.Open(c.now, "short", false)
	parts := 0
	for range 200 {
		for _, name := range []string{"a", "b", "edge"} {
			for _, m := range c.relays[name].Take().Messages {
				if size := len(AppendMessage(nil, m.Message)); size > 8000 {
					t.Fatalf("a %T of %d bytes", m.Message, size)
				}
				if _, ok := m.Message.(StatePart); ok {
					if parts++; edge.topics["short"].opened {
						t.Fatal("the edge serves a state that is incomplete")
					}
					a.Publish(c.now, "short", []Entry{
						{Body: fmt.Appendf(nil, "key: %d\ndata: new\n", 90-parts)},
						{Body: fmt.Appendf(nil, "key: %d\nremove: true\ndata:\n", parts)},
					}, 1)
				}
				c.relays[m.To].Receive(c.now, name, m.Message)
			}
		}
	}
	got, want := edge.topics["short"].log, a.topics["short"].log
	if parts < 10 || !slices.EqualFunc(got.state(got.visible), want.state(want.visible), func(a, b Entry) bool { return a.Position == b.Position }) {
		t.Errorf("after %d parts, the edge has another state", parts)
	}
	c.want(t, "short", fmt.Sprintf("5 events, %d keys", 100-parts), "edge")
	quiet := ringbuf.NewKeySet([]string{"50", "never"}, nil).Filter()
	if !got.ring.Missed(quiet, ringbuf.CursorAfter(50)) || got.ring.Missed(quiet, ringbuf.CursorAfter(51)) {
		t.Error("the edge does not know that event 51 is the newest of its key")
	}
}

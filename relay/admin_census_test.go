package relay

import (
	"bytes"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"freshet/origin/sse"
	"freshet/relay/clients"
	"freshet/relay/push"
	"freshet/relay/topic"
)

func TestCensus(t *testing.T) {
	r := serveRelay(t, Config{Limits: Limits{Subscribers: 4, Connections: 100, AddressShare: 1}})
	p := r.protocols(t)[0]
	for _, topic := range []string{"a", "b", "b", "b"} {
		p.subscribe(t, "/events/"+topic)
	}
	publishNumbers(t, r.Relay, "a", 1, 3)
	if s, err := p.client.Get(p.url + "/events/a"); err != nil {
		t.Fatal(err)
	} else {
		s.Body.Close()
	}
	eventually(t, "all events are delivered", func() bool { return r.Census(1).Deliveries == 3 })
	got := r.Census(10)
	want := Census{
		Subscribers: 4, Deliveries: 3, Refused: map[string]uint64{"subscribers": 1}, TopicCount: 2, MemoryLimit: 256 << 20,
		Topics:  []topic.Census{{Topic: "b", Subscribers: 3}, {Topic: "a", Subscribers: 1, Head: 3}},
		Clients: []clients.Share{{Client: netip.MustParsePrefix("127.0.0.1/32"), Taken: 4}},
		Slow:    []push.Slow{},

		ConnectionLimit: 100, SubscriberLimit: 4,
	}
	if got.Connections < 1 || got.Connections > 5 { // the refused request may still have one
		t.Errorf("it counts %d connections", got.Connections)
	}
	if got.Timed > got.Deliveries || (got.Timed > 0) != (got.Delay > 0) { // events may share a write, or count as a replay
		t.Errorf("%d deliveries were timed, and took %v s", got.Timed, got.Delay)
	}
	if d := cmp.Diff(want, got, cmpopts.IgnoreFields(Census{}, "Time", "Bytes", "Connections", "Timed", "Delay"), cmpopts.IgnoreFields(topic.Census{}, "Epoch"),
		cmp.Comparer(func(a, b netip.Prefix) bool { return a == b })); d != "" {
		t.Error(d)
	}
	if one := r.Census(1); len(one.Topics) != 1 || one.Topics[0].Topic != "b" {
		t.Errorf("the first of the topics is %+v", one.Topics)
	}
}

// Clients that do not read are named, with their topics.
func TestCensusOfSlowClients(t *testing.T) {
	r := serveRelay(t, Config{})
	all := r.protocols(t)[:4]
	for _, p := range all {
		p.subscribe(t, "/events/"+p.name)
	}
	event := sse.Event{Data: bytes.Repeat([]byte("x"), 200<<10)}
	var slow []push.Slow
	eventually(t, "all are found", func() bool {
		for _, p := range all {
			mustPublish(t, r.Relay, p.name, event)
		}
		slow = r.Census(10).Slow
		return len(slow) == len(all)
	})
	found := map[string]bool{}
	for _, s := range slow {
		if s.Client != "127.0.0.1" || s.Seconds < 0 || s.Seconds > 60 {
			t.Errorf("%+v", s)
		}
		found[s.Topic] = true
	}
	for _, p := range all {
		if !found[p.name] {
			t.Errorf("the client over %s is not found: %+v", p.name, slow)
		}
	}
}

package agree

import (
	"fmt"
	"maps"
	"testing"
	"time"
)

// A limit may have eased by the next message. Its events must not overtake the refused ones.
func TestPublishEachStopsAtARefusal(t *testing.T) {
	now := time.Unix(1000, 0)
	r := New(Config{Name: "a", Nonce: 1, Batch: 2})
	members := []Member{{Name: "a", State: Ready}, {Name: "b", State: Ready}}
	r.View(now, members)
	r.LinkUp(now, "b")
	topic := "t"
	for i := 0; First(topic, members) != "b"; i++ {
		topic = fmt.Sprint("t", i)
	}
	outcomes := map[uint64]Outcome{}
	take := func() (sent Publish) {
		out := r.Take()
		for _, d := range out.Decisions {
			if a, ok := d.(Answer); ok {
				outcomes[a.Ticket] = a.Result.Outcome
			}
		}
		for _, m := range out.Messages {
			if p, ok := m.Message.(Publish); ok {
				sent = p
			}
		}
		return sent
	}
	r.PublishEach(now, topic, make([]Entry, 4), 1)
	r.Publish(now, topic, []Entry{{ID: "unrelated"}}, 5)
	first := take()
	if len(first.Publications) != 2 || !first.More {
		t.Fatalf("the first message is %+v", first)
	}
	r.Receive(now, "b", Published{Topic: Topic(topic), Batch: first.Batch, Results: []Result{{Outcome: Committed}, {Outcome: KeysFull}}})
	if next := take(); len(next.Publications) != 1 || next.Publications[0][0].ID != "unrelated" || next.After != 0 {
		t.Errorf("the next message is %+v", next)
	}
	if want := (map[uint64]Outcome{1: Committed, 2: KeysFull, 3: KeysFull, 4: KeysFull}); !maps.Equal(outcomes, want) {
		t.Errorf("outcomes %v, want %v", outcomes, want)
	}
}

package agree

import (
	"testing"
	"time"

	"freshet/ringbuf"
)

// A follower that has asked twice ignores the answer to the first request: the parent may have answered the second one differently.
func TestAnswerToAnEarlierFollow(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	r := New(Config{Name: "r1"})
	r.View(now, []Member{{Name: "r1", Role: Edge, State: Ready}, {Name: "r2", State: Ready}})
	r.LinkUp(now, "r2")
	r.Open(now, "t", false)
	asked := func() Follow {
		for _, m := range r.Take().Messages {
			if f, ok := m.Message.(Follow); ok && m.To == "r2" {
				return f
			}
		}
		t.Fatal("it does not follow")
		return Follow{}
	}
	first := asked()
	now = now.Add(time.Second) // no answer
	r.Tick(now)
	second := asked()
	if first.Serial == second.Serial {
		t.Fatalf("both requests have the number %d", first.Serial)
	}
	begin := Begin{Topic: "t", Owner: "r2", Epoch: 1 << nonceBits, Serial: first.Serial, Copy: Copy{Lineage: Lineage{{1 << nonceBits, 1}}}}
	r.Receive(now, "r2", begin)
	if d, _ := r.Describe("t"); len(d.Lineage) != 0 {
		t.Errorf("it took the answer to the first: %+v", d)
	}
	begin.Serial = second.Serial
	r.Receive(now, "r2", begin)
	if d, _ := r.Describe("t"); len(d.Lineage) == 0 {
		t.Errorf("it did not take the answer to the second: %+v", d)
	}
}

// A relay that was the standby follows its owner. It has an event that the owner has not committed yet, and is told when that is.
func TestFollowerWithAnUncommittedEvent(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	r := New(Config{Name: "r1"})
	r.View(now, []Member{{Name: "r1", State: Ready}, {Name: "r2", State: Ready}, {Name: "r3", State: Ready}})
	x := r.topic("t")
	entries(x.log, 1, 1, nil)
	x.log.append(&Entry{Position: pos(1, 2), Key: KeyOf("new")})
	x.role, x.own = owner, &ownerState{epoch: 1, live: true}
	r.serve(x, "r2", Follow{Topic: "t", Lineage: x.log.spans, Head: 2})
	r.Take()
	r.feedChildren(x, 2)
	for _, m := range r.Take().Messages {
		if e, ok := m.Message.(Entries); ok && m.To == "r2" && e.Visible == 2 {
			return
		}
	}
	t.Error("r2 never shows the event")
}

// A follower leaves the owner for its region's parent only if the topic has events. The owner would drop
// an empty or expired topic during the change, and on slow links the takeovers would never end.
func TestRejoinOnlyWithEvents(t *testing.T) {
	for _, c := range []struct {
		name    string
		entries []Entry
		parent  string
	}{
		{"with an event", []Entry{scripted("1")}, "c"},
		{"empty", nil, "a"},
		{"expired", []Entry{{Kind: End}}, "a"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newScenario(t, "abcd", ringbuf.Rule{Ended: time.Millisecond})
			s.setRegions("a", "b", "cd") // b is the standby
			s.split("abd", "c")
			d := s.relays["d"]
			d.Open(s.clock("d"), s.topic, false)
			for _, e := range c.entries {
				s.commit("d", e)
			}
			s.pass(time.Minute)
			s.want("parent of d without c", d.topics[s.topic].up.parent, "a")
			epoch := s.epochs[s.topic]

			s.connect("abcd")
			s.pass(time.Minute)
			followed := d.topics[s.topic]
			s.want("parent of d's region", d.regionalParent(followed), "c")
			s.want("parent of d", followed.up.parent, c.parent)
			if got := s.epochs[s.topic]; got != epoch {
				t.Errorf("the topic was taken over again: epoch %d, want %d", got, epoch)
			}
		})
	}
}

// An idle follower without subscribers keeps following the owner. One that publishes may keep the topic
// for longer, so it returns to its region's parent, even if it publishes only duplicates.
func TestLingeringFollowerRejoinsIfItPublishes(t *testing.T) {
	for _, c := range []struct {
		name    string
		repeats bool
		parent  string
	}{
		{"it lingers", false, "a"},
		{"it publishes a repeat", true, "c"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newScenario(t, "abcd", ringbuf.Rule{})
			s.setRegions("a", "b", "cd") // b is the standby
			s.split("abd", "c")
			s.publish("a", "1#x")
			d := s.relays["d"]
			d.Open(s.clock("d"), s.topic, false)
			s.pass(time.Minute)
			d.Close(s.clock("d"), s.topic, false)
			if c.repeats {
				repeat := scripted("1#x")
				repeat.Key = KeyOf(repeat.ID)
				s.ticket++
				d.Publish(s.clock("d"), s.topic, []Entry{repeat}, s.ticket)
			}

			s.split("abcd")
			if head := s.log("d").head(); head != 1 {
				t.Fatalf("d has %d events, want 1", head)
			}
			s.want("parent of d", d.topics[s.topic].up.parent, c.parent)
		})
	}
}

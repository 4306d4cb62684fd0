package agree

import (
	"fmt"
	"testing"
	"time"
)

// Two relays that begin alone each pull the feeds. When they have met, each feed has one owner, whose claim is in the feed's log: its
// process waits for that before it pulls.
func TestClaimsOfTwoOwners(t *testing.T) {
	for i := range 20 {
		feed := fmt.Sprint("feed", i)
		p := newPair(Config{})
		epochs := map[string]uint64{}
		claim := func(d Decision, name string) {
			if c, ok := d.(Ownership); ok && c.Topic == feed {
				if epochs[name] = c.Epoch; c.Owner {
					e := Entry{Body: fmt.Append(nil, c.Epoch), Feed: FeedMark{Name: feed, Epoch: c.Epoch}}
					p.relays[name].Publish(p.now, feed, []Entry{e}, 1)
				}
			}
		}
		p.decided = claim
		both := []Member{{Name: "a", State: Ready}, {Name: "b", State: Ready}}
		for i, name := range []string{"a", "b"} { // one a second later than the other
			other := both[1-i].Name
			p.relays[name].LinkDown(p.now, other)
			p.relays[name].View(p.now, both[i:i+1])
			p.relays[name].Open(p.now, feed, true)
			p.pass(1100 * time.Millisecond)
		}
		if epochs["a"] == 0 || epochs["b"] == 0 {
			t.Fatalf("%s: the owners have the epochs %v, want two", feed, epochs)
		}
		for i, name := range []string{"a", "b"} {
			p.relays[name].View(p.now, both)
			p.relays[name].LinkUp(p.now, both[1-i].Name)
		}
		p.pass(20 * time.Second)
		owners := 0
		for name, r := range p.relays {
			x := r.topics[feed]
			if x.role != owner {
				continue
			}
			owners++
			found := false
			for _, e := range x.log.after(0, x.log.head()) {
				found = found || string(e.Body) == fmt.Sprint(epochs[name])
			}
			if !found {
				t.Errorf("%s: %s owns it by the epoch %d, and that claim is not in its log", feed, name, epochs[name])
			}
		}
		if owners != 1 {
			t.Errorf("%s has %d owners", feed, owners)
		}
	}
}

// A feed's owner hears of a later pull during a handover, which then fails. Its process pulls no more
// until it has a later epoch.
func TestLaterPullDuringAFailedHandover(t *testing.T) {
	t.Run("idle", func(t *testing.T) { testLaterPullDuringAFailedHandover(t, false) })
	t.Run("an Ack arrives under the seal", func(t *testing.T) { testLaterPullDuringAFailedHandover(t, true) })
}

func testLaterPullDuringAFailedHandover(t *testing.T, lateAck bool) {
	s := newScenario(t, "abc", smallRing)
	s.publish("a", "cursor")
	var held []Message
	holdsAcks := lateAck
	s.loses = func(m Message) bool {
		if _, isAck := m.(Ack); isAck && holdsAcks {
			held = append(held, m)
			return true
		}
		_, isSeal := m.(Seal)
		return isSeal
	}
	s.commit("a", scripted("next"))
	a, members := s.relays["a"], membersOf("abc")
	members[0].State = Draining
	a.View(s.now, members)
	s.deliver()
	if role := a.topics[s.topic].role; role != sealed {
		t.Fatalf("a is %v, want sealed", role)
	}
	later := s.epochs[s.topic] + 1000<<nonceBits
	a.renewOwnership(s.topic, later)
	holdsAcks = false
	for _, ack := range held {
		s.transmit("b", "a", ack)
	}
	s.deliver()
	s.pass(2 * time.Second)
	if got := s.epochs[s.topic]; got <= later {
		t.Errorf("the feed is owned in epoch %d, want one above %d", got, later)
	}
}

package agree

import (
	"testing"
	"time"
)

// An owner wakes from a pause, and has not heard yet that it was replaced. It is also the region's parent, so a follower of the new
// owner asks it for the log. Nothing was committed on two branches, so nothing may be merged.
func TestFollowerIgnoresAReplacedOwner(t *testing.T) {
	s := newScenario(t, "abcd", smallRing)
	s.publish("d", "first")
	s.connect("bcd")
	s.names = s.names[1:] // a is paused
	s.pass(5 * time.Second)
	s.publish("d", "k=1#1 k=2#2")

	// It wakes, reads the publishes that were sent to it first, and reaches only d.
	s.names = []string{"a", "b", "c", "d"}
	s.side["a"] = "ad"
	for _, text := range []string{"k=1#1", "k=2#2"} {
		e := scripted(text)
		e.Key = KeyOf(e.ID)
		s.relays["a"].Publish(s.now, s.topic, []Entry{e}, 0)
	}
	d := s.relays["d"]
	s.side["d"] = "abcd"
	d.LinkUp(s.now, "a")
	d.View(s.now, membersOf("abcd"))
	d.Receive(s.now, d.topics[s.topic].up.parent, Reset{Topic: Topic(s.topic)})
	s.want("the relay that d asks", d.topics[s.topic].up.parent, "a")
	s.deliver()

	s.split("abcd")
	s.publish("d", "last")
	s.want("events", s.tailOf("d", 0), "first k=1#1 k=2#2 last")
}

package agree

import (
	"fmt"
	"testing"
	"time"
)

// ownedBy returns the topic that a relay's review comes to last, of those that it owns.
func (w *crowdedWorld) ownedBy(name string) string {
	w.t.Helper()
	for _, t := range w.relays[name].list.all {
		if t.role == owner {
			return t.name
		}
	}
	w.t.Fatalf("%s owns nothing", name)
	return ""
}

// newReplacedOwner returns a topic of which c still takes itself for the owner, and has only the first event of two.
func newReplacedOwner(t *testing.T) (w *crowdedWorld, topic string) {
	w, _ = newSlowWorld(t)
	topic = w.ownedBy("c")
	all := w.members
	w.members = all[:2] // c stalls
	w.eachOther("c", func(other string) { w.relays[other].LinkDown(w.now, "c") })
	w.publish("a", topic)
	w.members = all
	w.relink("c")
	w.pass(50 * time.Millisecond)
	if x := w.relays["c"].topics[topic]; x.role != owner || x.waitsIn == noQueue {
		t.Fatalf("c is the %v of a topic that does not wait", x.role)
	}
	return w, topic
}

func TestReplacedOwnerServesNoFollowerWhileItWaits(t *testing.T) {
	w, topic := newReplacedOwner(t)
	edge := New(Config{Name: "e", Nonce: 9})
	w.relays["e"], w.members = edge, append(w.members, Member{Name: "e", Role: Edge, State: Ready})
	w.announce("e", Ready)
	w.eachOther("e", func(other string) {
		edge.LinkUp(w.now, other)
		w.relays[other].LinkUp(w.now, "e")
	})
	edge.Open(w.now, topic, false)
	for began := w.now; !edge.topics[topic].opened && w.now.Sub(began) < 3*time.Second; {
		w.step()
	}
	if head := edge.Inspect(topic).Head; head != 2 {
		t.Errorf("the edge shows %d of 2 events as complete", head)
	}
}

func TestReplacedOwnerLetsNoHolderReadWhileItWaits(t *testing.T) {
	w, topic := newReplacedOwner(t)
	c := w.relays["c"]
	c.Open(w.now, topic, true)
	w.until("c has the topic", func() bool { return c.Inspect(topic).Ring != nil })
	if head := c.Inspect(topic).Head; head != 2 {
		t.Errorf("c shows %d of 2 events as complete", head)
	}
}

// Other relays expect a merge within seconds. Then they give a gap to subscribers who come from the other side.
func TestForkedTopicIsMergedBeforeIdleOnes(t *testing.T) {
	w, _ := newSlowWorld(t)
	w.pass(2 * time.Minute)
	all, topic := w.members, ""
	for _, x := range w.relays["c"].sorted() {
		if x.role == standby {
			topic = x.name // the last one
		}
	}
	for _, other := range []string{"a", "b"} {
		w.relays[other].LinkDown(w.now, "c")
		w.relays[other].View(w.now, all[:2])
		w.relays["c"].LinkDown(w.now, other)
	}
	w.relays["c"].View(w.now, all[2:])
	w.pass(30 * time.Second)
	w.publish("c", topic)
	w.pass(5 * time.Second)
	w.relays["a"].Open(w.now, topic, false)
	w.pass(time.Second)
	w.announce("c", Ready)
	w.relink("c")
	took := w.until("a has c's event", func() bool { return w.relays["a"].Inspect(topic).Head == 2 })
	if took > time.Second || w.backlog() == 0 {
		t.Errorf("the merge took %v, and %d topics still wait", took, w.backlog())
	}
}

func TestEmptyTopicStopsHoldingSubscribersBack(t *testing.T) {
	w := newCrowdedWorld(t, membersOf("abc"))
	w.fill(20, minWindow)
	for i := range 20 {
		w.relays["a"].Open(w.now, fmt.Sprint("t", i), false) // these fill the window
	}
	var names []string
	for i := range 100 {
		names = append(names, fmt.Sprint("unused", i))
		for _, at := range []string{"a", "b"} {
			w.relays[at].Open(w.now, names[i], false)
		}
	}
	w.pass(5 * time.Second)
	for _, name := range names { // an id that it does not know makes the owner enlist a standby
		w.ticket++
		w.relays["a"].Resume(w.now, name, "unknown", w.ticket)
	}
	w.pass(10 * time.Second)
	for _, name := range names {
		w.relays["a"].Close(w.now, name, false)
	}
	w.kill("c")
	w.until("no topic waits", func() bool { return w.backlog() == 0 })
	w.pass(10 * time.Second)
	for _, name := range names {
		if w.deferred[[2]string{"a", name}] {
			t.Fatalf("subscribers of %s must still wait", name)
		}
	}
}

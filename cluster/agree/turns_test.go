package agree

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// newSlowWorld returns three relays that need many seconds to repair all their topics.
func newSlowWorld(t *testing.T) (w *crowdedWorld, topics int) {
	w, topics = newCrowdedWorld(t, membersOf("abc")), 6000
	w.fill(topics, 100)
	w.messagesPerStep = 1
	return w, topics
}

func TestIdleTopicsLeaveRoomForPublishers(t *testing.T) {
	for name, fault := range map[string]func(*crowdedWorld){
		"kill":  func(w *crowdedWorld) { w.kill("c") },
		"stall": func(w *crowdedWorld) { w.relink("c") },
		"drain": func(w *crowdedWorld) { w.announce("c", Draining) },
	} {
		t.Run(name, func(t *testing.T) {
			w, topics := newSlowWorld(t)
			fault(w)
			began := w.now
			for i := 0; w.backlog() > 0; i++ {
				if took := w.publish("ab"[i%2:][:1], fmt.Sprint("t", i)); took > 1500*time.Millisecond {
					t.Errorf("a publish took %v, %v after the fault", took, w.now.Sub(began))
				}
			}
			w.awaitCopies(topics)
			for at, isWaiting := range w.deferred {
				if r := w.relays[at[0]]; isWaiting && r.topics[at[1]] != nil {
					t.Fatalf("subscribers must still wait at %v", at)
				}
			}
			if took := w.now.Sub(began); took < 3*time.Second {
				t.Errorf("all was repaired in %v, so this shows nothing", took)
			}
		})
	}
}

func TestSubscriberEndsAnIdleTopicsWait(t *testing.T) {
	for _, at := range []string{"a", "b"} { // where it waits, and where nothing is known of it
		w, _ := newSlowWorld(t)
		w.kill("c")
		w.pass(time.Second)
		topic := w.waitingAt("a", follower)
		if !w.deferred[[2]string{"a", topic}] || slices.Contains(w.relays["a"].CutOff(), topic) {
			t.Error("a topic that waits must hold new subscribers back, and is no outage")
		}
		w.relays[at].Open(w.now, topic, false)
		took := w.until("the topic is complete", func() bool { return w.relays[at].Inspect(topic).Head == 1 })
		if took > 1500*time.Millisecond || w.backlog() == 0 {
			t.Errorf("at %s the subscriber waited %v; %d topics still wait", at, took, w.backlog())
		}
	}
}

// Another relay may have taken the topic over meanwhile, and a follower would show the old log as current.
func TestFollowerMakesAStalledOwnerAskItsStandby(t *testing.T) {
	w, _ := newSlowWorld(t)
	w.relink("c")
	w.pass(50 * time.Millisecond)
	topic := w.waitingAt("c", owner)
	own := w.relays["c"].topics[topic].own
	w.relays["c"].Receive(w.now, "a", Follow{Topic: Topic(topic), Direct: true})
	if own.awaitsEnlist() {
		t.Error("the owner serves a follower, and still waits for its turn")
	}
}

func TestCopiesToAFarEdgeLeaveRoomForPublishers(t *testing.T) {
	const topics, size, rate = 200, 20_000, 125_000
	for _, delay := range []time.Duration{0, 140 * time.Millisecond} {
		w := newCrowdedWorld(t, []Member{{Name: "a", Role: Hub, State: Ready}, {Name: "b", Role: Hub, State: Ready}, {Name: "e", Role: Edge, State: Ready}})
		w.fill(topics, size)
		w.setPaths("e", delay, rate)
		w.announce("b", Draining)
		began := w.now
		for i := 0; i == 0 || w.backlog() > 0; i++ {
			if took := w.publish("a", fmt.Sprint("t", i)); took > 2500*time.Millisecond {
				t.Errorf("delay %v: a publish took %v, %v after the stop", delay, took, w.now.Sub(began))
			}
		}
		w.awaitCopies(topics)
		if took, least := w.now.Sub(began), topics*size/rate*time.Second; took > least*3/2 {
			t.Errorf("delay %v: the repair took %v, and the path needs %v", delay, took, least)
		}
	}
}

func TestDistanceDoesNotMultiplyTheRepair(t *testing.T) {
	const topics = 20_000
	w := newCrowdedWorld(t, membersOf("abc"))
	w.fill(topics, 100)
	w.setPaths("a", 100*time.Millisecond, 0)
	w.kill("c")
	if took := w.awaitCopies(topics); took > 15*time.Second {
		t.Errorf("the repair took %v", took)
	}
}

// A topic that waits for its turn may have its only copy at a relay that neither owns it nor stands by.
func TestLeavingRelayWaitsForItsBacklog(t *testing.T) {
	const topics = 3000
	w := newCrowdedWorld(t, membersOf("abcd"))
	w.fill(topics, 100)
	w.messagesPerStep = 1
	w.kill("d")
	w.announce("c", Draining)
	w.until("c may leave", func() bool { return w.relays["c"].Busy() == 0 })
	w.kill("c")
	w.awaitCopies(topics)
}

func TestSurveyCountsTopicsThatWereNotReviewed(t *testing.T) {
	w, _ := newSlowWorld(t)
	w.announce("c", Ready)
	if w.relays["a"].Unsafe()["a"] == 0 {
		t.Error("a relay calls its topics safe before it has looked at them")
	}
}

func TestStuckTurnGivesWay(t *testing.T) {
	w := newCrowdedWorld(t, membersOf("abc"))
	w.fill(30, 2*minWindow)
	w.setPaths("a", time.Hour, 0)
	w.kill("c")
	w.pass(time.Second)
	turns := &w.relays["a"].turns
	first := turns.oldest().topic
	w.pass(turnPatience)
	if len(turns.active) != 1 || turns.oldest().topic == first {
		t.Errorf("%d topics have a turn, the oldest being %s; at first %s had it", len(turns.active), turns.oldest().topic.name, first.name)
	}
}

func TestDroppedTopicsLeaveListAndQueue(t *testing.T) {
	w, _ := newSlowWorld(t)
	w.kill("c")
	w.pass(5 * time.Millisecond)
	r := w.relays["a"]
	for _, topic := range r.sorted() {
		r.drop(topic)
	}
	if left := len(r.list.all) + r.list.unreviewed + r.turns.waiting + r.turns.all.used + r.turns.copies.used + r.turns.byAge.Len(); left != 0 {
		t.Errorf("left: %+v, %+v", r.list, r.turns)
	}
}

// The second copy is what survives the next failure, so the repair must not leave the path idle.
func TestRepairFillsANarrowPath(t *testing.T) {
	const topics, size, rate = 1500, 16_000, 500_000
	w := newCrowdedWorld(t, membersOf("abc"))
	w.fill(topics, size)
	w.setPaths("c", 45*time.Millisecond, rate)
	w.kill("a")
	const eachWay = topics / 3 * size
	if took, least := w.awaitCopies(topics), eachWay/rate*time.Second; took > least*13/10 {
		t.Errorf("the repair took %v, and the path needs %v", took, least)
	}
}

// The edge has stood by before, and still has many logs. Their turns say nothing about its path.
func TestTurnsWithoutACopyCauseNoBurstOfCopies(t *testing.T) {
	const topics, held = 1500, 1000
	w := newCrowdedWorld(t, []Member{{Name: "a", Role: Hub, State: Ready}, {Name: "b", Role: Hub, State: Ready}, {Name: "e", Role: Edge, State: Ready}})
	w.fill(topics, 4000)
	for i := range held {
		w.relays["e"].Open(w.now, fmt.Sprint("t", i), false)
	}
	w.pass(time.Second)
	w.setPaths("e", 70*time.Millisecond, 250_000)
	w.announce("b", Draining)
	for i := 0; i == 0 || w.backlog() > 0; i++ {
		if took := w.publish("a", "t0"); took > 2*time.Second {
			t.Fatalf("a publish took %v", took)
		}
	}
	w.awaitCopies(topics)
}

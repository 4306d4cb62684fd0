package agree

import (
	"testing"
	"time"

	"freshet/ringbuf"
)

// Both sides of a detour choose the newest, in whatever order the requests come.
func TestDetoursOutOfOrder(t *testing.T) {
	now := time.Unix(1000, 0)
	r := New(Config{Name: "z", Nonce: 1})
	r.View(now, []Member{{Name: "a", State: Ready}, {Name: "b", State: Ready}, {Name: "c", State: Ready}, {Name: "z", State: Ready}})
	r.LinkUp(now, "b")
	r.LinkUp(now, "c")
	r.LinkDown(now, "a")
	pass := func(by string, route uint64, m Message) {
		r.Receive(now, by, Pass{"a", "z", route, probeTime, AppendMessage(nil, m)})
	}
	pass("c", 2, Hello{})
	pass("b", 1, Hello{})
	pass("b", 2, Hello{})
	r.Take()
	pass("c", 2, Inquire{Topic: "t", Epoch: 5})
	for _, m := range r.Take().Messages {
		if p, ok := m.Message.(Pass); ok && m.To == "c" && p.To == "a" && p.Route == 2 {
			return
		}
	}
	t.Error("what came by the newest detour was not answered on it")
}

// A relay that has asked again, because the answer was slow, accepts the answer to the first request.
func TestDetourWithSlowAnswers(t *testing.T) {
	now := time.Unix(1000, 0)
	r := New(Config{Name: "a", Nonce: 1})
	r.View(now, []Member{{Name: "a", State: Ready}, {Name: "b", State: Ready}, {Name: "z", State: Ready}})
	r.LinkUp(now, "b")
	r.LinkDown(now, "z")
	var first Pass
	for _, m := range r.Take().Messages {
		first, _ = m.Message.(Pass)
	}
	for range 5 {
		now = r.Next()
		r.Tick(now)
	}
	if !r.reachable("z") {
		first.From, first.To = first.To, first.From
		r.Receive(now, "b", first)
	}
	if !r.reachable("z") {
		t.Error("the answer to the first request was not taken")
	}
}

// newDetourScenario returns an owner, the standby b, and a follower that reaches the owner only through b.
func newDetourScenario(t *testing.T, owner, follower string) *scenario {
	s := newScenario(t, owner+"b"+follower, ringbuf.Rule{})
	s.publish(follower, "before")
	s.side[owner], s.side[follower] = owner+"b", follower+"b"
	s.relays[owner].LinkDown(s.now, follower)
	s.relays[follower].LinkDown(s.now, owner)
	s.pass(time.Minute)
	s.want("the follower's parent", s.relays[follower].topics[s.topic].up.parent, owner)
	return s
}

// Neither end of a detour may begin again without the other: the follower would get nothing, and not know.
func TestDetourSurvivesNewsAtOneEnd(t *testing.T) {
	for name, news := range map[string]func(*scenario){
		"the lost link is reported again": func(s *scenario) {
			s.relays["c"].LinkDown(s.now, "a")
		},
		"the response to a handshake is lost": func(s *scenario) {
			s.relays["c"].LinkUp(s.now, "a")
			s.pass(time.Second)
			s.relays["c"].LinkDown(s.now, "a")
		},
	} {
		for owner, follower := range map[string]string{"a": "c", "c": "a"} {
			t.Run(name+"/owner "+owner, func(t *testing.T) {
				s := newDetourScenario(t, owner, follower)
				news(s)
				s.pass(time.Second)
				s.publish(owner, "after")
				l := s.log(follower)
				s.want("the follower's log", scriptOf(l.after(0, l.visible)), "before after")
			})
		}
	}
}

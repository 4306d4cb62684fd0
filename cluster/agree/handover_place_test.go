package agree

import (
	"strings"
	"testing"
	"time"

	"freshet/ringbuf"
)

// keepLogs changes to a feed's log, which each relay keeps when it gets it.
func (s *scenario) keepLogs() {
	s.topic = topicRanked("feed:", strings.Join(s.names, ""))
	s.onDecision = func(relay string, d Decision) {
		if o, ok := d.(Ownership); ok && o.Owner {
			s.relays[relay].Place(s.clock(relay), o.Topic, relay)
		}
	}
}

func (s *scenario) place(at, to string) {
	s.relays[at].Place(s.clock(at), s.topic, to)
	s.pass(10 * time.Second)
}

// wantPair takes the name of the only owner, and that of its standby.
func (s *scenario) wantPair(when, want string) {
	s.t.Helper()
	got := ""
	for _, name := range s.names {
		if t := s.relays[name].topics[s.topic]; t != nil && t.own != nil {
			got += name + t.own.standby
		}
	}
	s.want("owner and standby "+when, got, want)
}

func TestPlace(t *testing.T) {
	s := newScenario(t, "abc", ringbuf.Rule{})
	s.keepLogs()
	s.publish("a", "1")
	s.place("b", "c")
	s.wantPair("after a call at another relay", "ab")
	s.place("a", "c")
	s.wantPair("after a move", "ca")
	s.place("c", "stranger")
	s.wantPair("after a move to nobody", "ca")
	s.place("c", "b")
	s.wantPair("after a move past the first", "ba")

	draining := s.members("abc")
	draining[1].State = Draining
	for _, name := range s.names {
		s.relays[name].View(s.clock(name), draining)
	}
	s.pass(time.Second)
	s.wantPair("after a drain", "ac")
}

func TestOwnersThatKeepALogStillMeet(t *testing.T) {
	s := newScenario(t, "abcde", ringbuf.Rule{})
	s.keepLogs()
	s.publish("a", "x=1")
	for _, name := range s.names {
		s.relays[name].Open(s.clock(name), s.topic, true)
	}
	s.place("a", "b")
	s.split("abc", "de")
	s.wantPair("in the partition", "bade")
	s.publish("b", "y=2")
	s.publish("d", "z=3")
	s.split("abcde")
	s.wantPair("after the partition", "da")
}

package agree

import (
	"slices"
	"strings"
	"testing"
	"time"

	"freshet/ringbuf"
)

// restartInTurn drains and restarts each relay.
func (s *scenario) restartInTurn() {
	all := strings.Join(s.names, "")
	for i, name := range s.names {
		members := s.members(all)
		members[i].State = Draining
		for _, other := range s.names {
			s.relays[other].View(s.clock(other), members)
		}
		s.pass(2 * time.Second)
		s.connect(name, strings.ReplaceAll(all, name, ""))
		s.load(name)
		s.split(all)
	}
}

// A topic is forgotten a day after its last use, wherever that was, and however often it has moved since.
func TestMovesHandOverTheIdleTime(t *testing.T) {
	visit := func(at string) func(*scenario) {
		return func(s *scenario) {
			s.openAt(at)
			s.relays[at].Close(s.now, s.topic, false)
		}
	}
	for name, c := range map[string]struct {
		after8Hours func(*scenario)
		lasts       int // hours
	}{
		"unused":                           {func(*scenario) {}, 24},
		"viewer at the owner":              {visit("a"), 32},
		"viewer at the standby":            {visit("b"), 32},
		"viewer at a relay that lingers":   {visit("c"), 32},
		"event":                            {func(s *scenario) { s.relays["c"].Publish(s.now, s.topic, []Entry{scripted("y")}, 1) }, 32},
		"failover":                         {func(s *scenario) { s.split("a", "bc"); s.split("abc") }, 32},
		"older releases do not hand it on": {func(s *scenario) { s.old = "abc" }, 40},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario(t, "abc", ringbuf.Rule{})
			s.relays["a"].Publish(s.now, s.topic, []Entry{scripted("x")}, 1)
			began := s.now
			isKeptAt := func(hours int, offset time.Duration) bool {
				s.pass(time.Minute)
				s.now = began.Add(time.Duration(hours)*time.Hour + offset)
				s.pass(time.Second)
				return slices.ContainsFunc(s.names, func(name string) bool { return s.relays[name].topics[s.topic] != nil })
			}
			isKeptAt(8, 0)
			s.restartInTurn()
			c.after8Hours(s)
			isKeptAt(16, 0)
			s.restartInTurn()
			if !isKeptAt(c.lasts, -time.Minute) {
				t.Errorf("forgotten before %d hours", c.lasts)
			}
			if isKeptAt(c.lasts, 10*time.Minute) {
				t.Errorf("kept after %d hours", c.lasts)
			}
		})
	}
}

package agree

import (
	"testing"
	"time"
)

// Each copy of a log knows when its last event was, although only expiries and gaps are left of it.
func TestLastEventIsCopied(t *testing.T) {
	for _, evicted := range []bool{false, true} {
		s := newScenario(t, "abc", minuteTTL)
		s.publish("a", "k=1 j=1")
		s.pass(time.Second)
		want := s.now
		s.publish("a", "unkeyed")
		s.pass(2 * time.Minute)
		s.want("after the last event", s.tailOf("a", 3), "-k=1 -j=1")
		if evicted {
			s.relays["a"].Trim(s.now, s.topic, 4)
		}
		check := func(when string) {
			s.relays["c"].Open(s.now, s.topic, false)
			s.pass(time.Second)
			for _, name := range s.names {
				if got := s.log(name).ring.LastEvent(); !got.Equal(want) {
					t.Errorf("%s, evicted %v: %v at %s, want %v", when, evicted, got, name, want)
				}
				if got := s.relays[name].Summaries("", "", 1)[0].LastEvent; !got.Equal(want) {
					t.Errorf("%s, evicted %v: the summary has %v at %s, want %v", when, evicted, got, name, want)
				}
			}
		}
		check("followed late")
		for _, name := range s.names {
			s.start(name)
		}
		s.split("abc")
		check("restarted")
	}
}

package agree

import (
	"testing"
	"time"

	"freshet/ringbuf"
)

// The viewers of a paused owner stay connected. They lose only what the others no longer retain when it wakes.
func TestViewersOfAPausedOwnerGetAGapOnlyBeyondRetention(t *testing.T) {
	for meanwhile, want := range map[string]string{"1 2 3 4": "1 2 3 4", "1 2 3 4 5 6": "GAP 3 4 5 6"} {
		s := newScenario(t, "abc", ringbuf.Rule{Limits: Limits{Events: 4}})
		s.publish("a", "seen")
		place, route := Place{At: s.log("a").position(1)}, Route{After: 1}
		s.onDecision = func(at string, d Decision) {
			if replace, ok := d.(Replace); ok && at == "a" {
				route = replace.Route(place)
			}
		}

		s.connect("b", "c")
		s.names = []string{"b", "c"}
		s.split("bc")
		s.publish("b", meanwhile)

		s.names = []string{"a", "b", "c"}
		s.relays["a"].LinkDown(s.now, "b")
		s.relays["a"].LinkDown(s.now, "c")
		s.side["a"] = "a"
		s.connect("abc")
		s.pass(10 * time.Second)

		got := s.tailOf("a", route.After)
		if route.Found == Evicted {
			got = "GAP " + got
		}
		s.want("the viewer's events after "+meanwhile, got, want)
	}
}

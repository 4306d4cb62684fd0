package agree

import (
	"slices"
	"testing"
	"time"

	"freshet/ringbuf"
)

// A relay that gets a topic through its region's parent holds the answer that the origin has the topic.
func TestHeldAnswerYieldsToALaterOne(t *testing.T) {
	const open, failed = 0, 502
	for _, answers := range [][]uint64{{open}, {open, failed}} {
		s := newScenario(t, "abcd", ringbuf.Rule{})
		s.setRegions("a", "b", "cd")
		s.split("abcd")
		d := s.relays["d"]
		d.Open(s.clock("d"), s.topic, false)
		s.commit("d", scripted("1"))
		s.pass(time.Minute)
		s.want("parent of d", d.topics[s.topic].up.parent, "c")

		d.Want(s.clock("d"), s.topic, "")
		s.deliver()
		for _, status := range answers {
			s.relays["a"].Source(s.clock("a"), s.topic, "d", status)
		}
		s.deliver()
		if slices.Contains(s.sourced, open) {
			t.Errorf("after %v, the topic is open at once", answers)
		}
		s.pass(time.Second)
		if last := answers[len(answers)-1:]; !slices.Equal(s.sourced, last) {
			t.Errorf("after %v, the answers are %v, want %v", answers, s.sourced, last)
		}
	}
}

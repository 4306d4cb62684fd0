package agree

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
)

// simKeys is how many keys a topic's state can have. There are never so many, except with plan.fewKeys.
const simKeys = 512

// finalState compares the state at every relay with the state that follows from all events of the owner's log.
func (c *checker) finalState(topic string, own *node) {
	l := own.r.topics[topic].target()
	want := map[string]Position{}
	for seq := uint64(1); seq <= l.visible; seq++ {
		e, shown := sub(c.entries, topic)[l.position(seq)]
		if !shown {
			want = nil // it was lost with all relays that held it
			break
		}
		key, rest, keyed := bytes.Cut(e.Body, []byte{'\n'})
		switch {
		case !keyed || e.Kind == Gap:
		case bytes.HasPrefix(rest, []byte("remove")):
			delete(want, string(key))
		default:
			want[string(key)] = e.Position
		}
	}
	for _, n := range c.w.nodes {
		t := n.topicOf(topic)
		if t == nil || !n.r.complete(t) || t.staged != nil || t.log.visible != l.visible {
			continue
		}
		if c.w.plan.fewKeys && t.log.visibleRing().Partial() {
			continue
		}
		var got []Position
		for _, e := range t.log.state(t.log.visible) {
			got = append(got, e.Position)
		}
		if want == nil {
			want = map[string]Position{}
			for i, p := range got {
				want[fmt.Sprint(i)] = p
			}
		}
		order := slices.SortedFunc(maps.Values(want), func(a, b Position) int { return int(a.Seq) - int(b.Seq) })
		if !slices.Equal(got, order) {
			c.fail("the state of %s at %s is %v at the end, and should be %v", topic, n.name, got, order)
		}
	}
}

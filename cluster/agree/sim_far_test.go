package agree

import (
	"maps"
	"slices"
	"time"
)

// planFarEdges gives some schedules a region of two edges, one of which follows the other. They get the
// state first. If the rings are small, so that gaps are in order, they also skip.
func (w *world) planFarEdges() {
	isChosen := slices.Contains([]uint64{1, 4, 5}, w.seed%9)
	w.plan.farEdges = isChosen && w.plan.nodes > 3 && !w.calm
	if !w.plan.farEdges {
		return
	}
	for _, n := range w.nodes[len(w.nodes)-2:] {
		n.member.Role, n.member.Region = Edge, "far"
	}
	for _, n := range w.nodes[:len(w.nodes)-2] {
		if n.member.Role == Edge {
			n.member.Role = Hub
		}
	}
}

// congest makes links drop the events for edges for a while, after which those skip.
func (w *world) congest() {
	if w.healing {
		return
	}
	w.after(w.between(500*time.Millisecond, 3*time.Second), w.congest)
	for _, n := range w.nodes {
		topic := w.plan.topics[w.rng.IntN(len(w.plan.topics))]
		t := n.topicOf(topic)
		if t == nil {
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(t.children)) {
			edge := w.byName(name)
			e := n.links[edge.id]
			if edge.member.Role != Edge || e.dropping[topic] || w.rng.IntN(2) == 0 {
				continue
			}
			put(&e.dropping, topic, true)
			life := n.life
			w.after(w.between(0, 700*time.Millisecond), func() {
				if n.life != life {
					delete(e.dropping, topic)
					return
				}
				n.input(func() { n.r.Skip(w.time(), name, topic) })
			})
		}
	}
}

// drops reports whether a congested link drops a message.
func (e *end) drops(m Message) bool {
	if reset, ok := m.(Reset); ok && reset.Skip {
		delete(e.dropping, m.About())
	}
	return e.dropping[m.About()] && PriorityOf(m) == PriorityEvents
}

// backfill does what a relay does about older events.
func (n *node) backfill(d Backfill) {
	g := n.ring(d.Topic)
	g.lacksOlder = d.IsPending
	if d.IsPending {
		n.w.fired("state first")
		return
	}
	if d.Log != nil {
		n.w.fired("backfill")
		l := n.r.topics[d.Topic].log
		older := l.after(l.base, min(g.base, l.visible))
		if len(older) > 0 {
			n.w.check.shown(n, d.Topic, older, "")
			g.base, g.entries = older[0].Seq-1, append(older, g.entries...)
		}
	}
	for _, s := range n.w.subs {
		if s.node == n && s.topic == d.Topic && s.state == opening {
			s.opened()
		}
	}
}

// needsOlder reports whether a subscriber must wait for a log's older events. Slow ones begin at the state.
func (s *subscriber) needsOlder() bool {
	if s.fresh {
		return !s.slow
	}
	_, found := s.node.r.topics[s.topic].log.visibleRing().Find(s.id)
	return found != Known
}

package agree

import (
	"maps"
	"slices"
	"time"

	"freshet/ringbuf"
)

// A disk has the pages that package cluster/history would return: for each topic the newest whole one, and those after it.
type disk map[string][]Page

// flush writes what a relay's history lacks.
func (d disk) flush(r *Relay) {
	for {
		list, _ := r.Record(r.Unrecorded(), 1000)
		if len(list) == 0 {
			return
		}
		for _, x := range list {
			d.add(x)
		}
	}
}

func (d disk) add(x Recording) {
	name := x.About()
	if x.Gone || x.Copy.Common == 0 {
		delete(d, name)
	}
	if x.Gone {
		return
	}
	m, err := ParseMessage(AppendMessage(nil, x.Page), 0)
	if err != nil {
		panic(err)
	}
	d[name] = append(d[name], m.(Page))
}

// restore gives a starting relay what is on the disk.
func (d disk) restore(r *Relay, now time.Time) {
	for _, name := range slices.Sorted(maps.Keys(d)) {
		for _, p := range d[name] {
			r.Restore(now, p)
		}
	}
	r.Restored(now)
}

// vanished is called when a client is told that the last event which it saw is lost for good. That is right only if no relay within reach
// has the event.
func (c *checker) vanished(s *subscriber, came bool) {
	c.gaps++
	saw, err := ringbuf.ParsePlace(s.id) // the event may stand elsewhere by now
	if err != nil || !came {
		saw = s.place
	}
	if _, here := s.node.r.topics[s.topic].log.find(saw.At); here && saw.Lost != (Position{}) {
		saw.At = saw.Lost // it is told about the other branch that it has read
	}
	for _, n := range c.w.nodes {
		if t := n.topicOf(s.topic); t != nil && c.w.connectedFor(s.node, n) > 6*time.Second {
			if seq, here := t.target().find(saw.At); here && !c.justCommitted(t.target(), seq) {
				c.fail("%s was told at %s that %v of %s is lost, and %s has it", s.name, s.node.name, saw.At, s.topic, n.name)
			}
		}
	}
}

// has says that an event is on the disk.
func (d disk) has(topic string, e Entry) bool {
	name := eventName(e)
	return slices.ContainsFunc(d[topic], func(p Page) bool {
		return slices.ContainsFunc(p.Copy.Entries, func(o Entry) bool { return eventName(o) == name })
	})
}

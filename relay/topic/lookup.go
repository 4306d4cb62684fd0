package topic

import (
	"bytes"
	"cmp"
	"slices"

	"freshet/origin/sse"
	"freshet/ringbuf"
)

// events returns the ring of a topic, complete or not; nil = there is none. It creates no topic.
func (s *Set) events(name string) *ringbuf.Ring {
	t := s.find(name)
	if t == nil {
		return nil
	}
	defer s.release(t)
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.events()
}

// Holds reports whether the topic's log has an event with the id, type, key and data of e. With it, a feed that resumes
// recognises events that its origin repeats, and new events that have a known id.
func (s *Set) Holds(topic string, e sse.Event) bool {
	ring := s.events(topic)
	if ring == nil || e.ID == "" {
		return false
	}
	held, ok := ring.Lookup(e.ID)
	if !ok || !held.OwnID {
		return false
	}
	e.Topic = "" // it is the log's name, not a part of the event
	body, err := e.AppendBody(nil)
	return err == nil && bytes.Equal(body, held.Body)
}

// Newest returns the id of the topic's newest event, evicted or not, or "" if there never was one. given says whether
// the id is the origin's. A gap is an event, too.
func (s *Set) Newest(topic string) (id string, given bool) {
	ring := s.events(topic)
	if ring == nil || ring.Head().Seq == 0 {
		return "", false
	}
	head := ring.Head()
	id = ring.ID(head)
	return id, id != head.String()
}

// Subscribers returns how many subscribers a topic has.
func (s *Set) Subscribers(topic string) int {
	t := s.find(topic)
	if t == nil {
		return 0
	}
	defer s.release(t)
	return t.audience.size()
}

// EachAudience calls yield with every topic that has subscribers.
func (s *Set) EachAudience(yield func(topic string, subscribers int)) {
	s.each(func(t *topic) {
		if n := t.audience.size(); n > 0 {
			yield(t.name, n)
		}
	})
}

// A Census has a topic's subscribers and position.
type Census struct {
	Topic       string `json:"topic"`
	Subscribers int    `json:"subscribers"`
	Head        uint64 `json:"head"`  // sequence of the newest event
	Epoch       uint64 `json:"epoch"` // of the newest event
}

// Busiest returns at most so many topics: those with the most subscribers first, and among equals those with the most
// events.
func (s *Set) Busiest(most int) []Census {
	busiest := []Census{}
	s.eachInSteps(func(t *topic) {
		head := t.ring().Head()
		c := Census{t.name, t.audience.size(), head.Seq, head.Epoch}
		if rank, _ := slices.BinarySearchFunc(busiest, c, busierFirst); rank < most {
			busiest = slices.Insert(busiest[:min(len(busiest), most-1)], rank, c)
		}
	})
	return slices.Clip(busiest)
}

func busierFirst(a, b Census) int {
	return cmp.Or(cmp.Compare(b.Subscribers, a.Subscribers), cmp.Compare(b.Head, a.Head), cmp.Compare(a.Topic, b.Topic))
}

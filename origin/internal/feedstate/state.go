// Package feedstate keeps the newest event of each key of an origin.Feed, however old it is.
package feedstate

import (
	"container/list"
	"maps"
	"strings"

	"freshet/ringbuf"
)

// The bounds of a State, for all topics together. Removals count too.
const (
	MaxKeys  = 100_000
	MaxBytes = 32 << 20
)

// An Event is immutable, so streams share it.
type Event struct {
	At   ringbuf.Position
	ID   string
	Body []byte
}

// A State is not safe for concurrent use. The zero value is empty.
//
// Beyond its bounds it evicts the oldest removals, and only then the oldest values. A relay that misses a
// removal keeps the key marked as outdated, but cannot know which value is missing.
type State struct {
	topics           map[string]map[string]*entry
	values, removals list.List // of *entry, oldest first
	bytes            int
	evicted          int
	partial          map[string]bool // the topics that have lost a value
}

type entry struct {
	topic, key string
	event      *Event
	order      *list.List // values or removals
	element    *list.Element
}

func (e *entry) size() int { return len(e.topic) + len(e.key) + len(e.event.ID) + cap(e.event.Body) }

// Put makes an event the newest of its key, and reports whether that has evicted a value.
func (s *State) Put(topic, key string, event *Event, isRemoval bool) (hasEvicted bool) {
	e := s.topics[topic][key]
	if e == nil {
		e = s.add(strings.Clone(topic), strings.Clone(key)) // they may be parts of larger strings
	} else {
		s.unlink(e)
	}
	e.event, e.order = event, &s.values
	if isRemoval {
		e.order = &s.removals
	}
	e.element = e.order.PushBack(e)
	s.bytes += e.size()

	for s.bytes > MaxBytes || s.values.Len()+s.removals.Len() > MaxKeys {
		oldest := s.removals.Front()
		if oldest == nil {
			oldest, hasEvicted = s.values.Front(), true
			s.noteEviction(oldest.Value.(*entry).topic)
		}
		s.remove(oldest.Value.(*entry))
	}
	return hasEvicted
}

func (s *State) noteEviction(topic string) {
	s.evicted++
	if len(s.partial) >= 2*MaxKeys { // at least half of them have no key left
		maps.DeleteFunc(s.partial, func(name string, _ bool) bool { return s.topics[name] == nil })
	}
	s.partial[topic] = true
}

func (s *State) add(topic, key string) *entry {
	if s.topics == nil {
		s.topics = map[string]map[string]*entry{}
		s.partial = map[string]bool{}
	}
	if s.topics[topic] == nil {
		s.topics[topic] = map[string]*entry{}
	}
	e := &entry{topic: topic, key: key}
	s.topics[topic][key] = e
	return e
}

func (s *State) unlink(e *entry) {
	e.order.Remove(e.element)
	s.bytes -= e.size()
}

func (s *State) remove(e *entry) {
	s.unlink(e)
	delete(s.topics[e.topic], e.key)
	if len(s.topics[e.topic]) == 0 {
		delete(s.topics, e.topic)
	}
}

// Free forgets the keys of a topic; "" = of all.
func (s *State) Free(topic string) {
	if topic == "" {
		*s = State{}
	}
	for _, e := range s.topics[topic] {
		s.remove(e)
	}
	delete(s.partial, topic)
}

// Has reports whether the state has an event of the key.
func (s *State) Has(topic, key string) bool { return s.topics[topic][key] != nil }

// Evicted returns how many values have been evicted.
func (s *State) Evicted() int { return s.evicted }

// Partial returns the topics that have keys but have lost a value, in any order; topic "" = of all.
func (s *State) Partial(topic string) []string {
	var names []string
	for name, keys := range s.selectTopics(topic) {
		if s.partial[name] && len(keys) > 0 {
			names = append(names, name)
		}
	}
	return names
}

func (s *State) selectTopics(topic string) map[string]map[string]*entry {
	if topic == "" {
		return s.topics
	}
	return map[string]map[string]*entry{topic: s.topics[topic]}
}

// Events returns the events of a topic, in any order; "" = of all.
func (s *State) Events(topic string) []*Event {
	var events []*Event
	for _, keys := range s.selectTopics(topic) {
		for _, e := range keys {
			events = append(events, e.event)
		}
	}
	return events
}

package topic

import (
	"slices"
	"strings"

	"freshet/ringbuf"
)

// CompleteLog returns a topic's log for reading, or nil if it is not complete at this relay.
func (s *Set) CompleteLog(name string) *ringbuf.Ring {
	t := s.find(name)
	if t == nil {
		return nil
	}
	defer s.release(t)
	if !t.complete.Load() {
		return nil
	}
	return t.ring()
}

// NamesWithPrefix returns the sorted names of the topics here that have had events and have not
// ended. With keyed, it returns only those that have keys.
func (s *Set) NamesWithPrefix(prefix string, keyed bool) (names []string) {
	s.each(func(t *topic) {
		if !strings.HasPrefix(t.name, prefix) || !t.complete.Load() || t.ended.Load() {
			return
		}
		if ring := t.ring(); ring.Head().Seq > 0 && (!keyed || ring.Keys() > 0) {
			names = append(names, t.name)
		}
	})
	slices.Sort(names)
	return names
}

package topic

import "time"

// SourceOf reports whether SourceDown covers a topic, directly or through a Derivation, and returns the
// EventTimeout that applies to it. The topic need not have subscribers, or exist.
func (s *Set) SourceOf(name string) (down bool, eventTimeout time.Duration) {
	if rules := s.Rules(); rules != nil {
		eventTimeout = rules.For(name).EventTimeout
	}
	if t := s.find(name); t != nil {
		eventTimeout = t.eventTimeout()
		s.release(t)
	}
	s.sources.mu.RLock()
	defer s.sources.mu.RUnlock()
	_, down = s.sources.downSince(name)
	return down, eventTimeout
}

// IsDown reports whether a topic's subscribers here are told that its source is down, or would be if it
// had any.
func (s *Set) IsDown(name string) bool {
	if isReported, _ := s.SourceOf(name); isReported {
		return true
	}
	t := s.find(name)
	if t == nil {
		return false
	}
	defer s.release(t)
	t.mu.Lock()
	ring := t.events() // a log that nobody has opened is not complete, even at its owner
	t.mu.Unlock()
	return ring != nil && t.isSilent(ring)
}

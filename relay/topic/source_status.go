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

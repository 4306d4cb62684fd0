package topic

// After a relay has come or gone, an idle topic may wait for its repair. Its log may be outdated
// meanwhile. The first subscriber starts the repair, and waits for it: a JSON response has no other way
// to be right. If that takes longer than a failover, it gets what is here, as during any outage.

// LogDeferred says whether a log that was opened awaits its repair.
func (s *Set) LogDeferred(name string, isWaiting bool) {
	t := s.kept(name)
	if t == nil {
		return
	}
	t.isDeferred.Store(isWaiting)
	if !isWaiting {
		t.audience.wake()
	}
}

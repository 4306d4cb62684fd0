package topic

import (
	"math"

	"freshet/origin/sse"
	"freshet/ringbuf"
)

// Logs makes the logs of topics. It appends to the rings that subscribers read, and then calls the Set, one call at a
// time and in order:
//
//	Set ── Open, Close, Resume, Trim ──▶ Logs
//	Set ◀── LogOpened, LogGrew, LogTrimmed, LogReplaced, LogMerged, LogEnded, LogForgotten ── Logs
//
// In both directions a topic goes by the name of its log, see sse.LogName.
//
// The Set holds locks when it calls Open, Close and Trim, so these must not block.
type Logs interface {
	// Open is called when a topic's first subscriber comes, so that its log is kept here. LogOpened follows when the
	// log is complete, unless it was kept here already.
	Open(topic string)
	// Close is called when the last subscriber has left. The log can stay until LogForgotten.
	Close(topic string)
	// Resume finds the place of a subscriber that comes back with an id, without blocking. It calls use with the
	// answer, at most once and between two of the calls above, so that the Route fits the log at that moment. use does
	// not block.
	Resume(topic, id string, use func(ringbuf.Route))
	// Trim evicts the events up to a sequence, that one included. With ringbuf.Everything it evicts the state, too.
	// LogTrimmed follows.
	Trim(topic string, upTo uint64)
}

// optionalLogs has what a Logs can do beyond that interface. A field is nil if it cannot.
type optionalLogs struct {
	retainer Retainer
	owners   ownedLogs
	voucher  vouchingLogs
	isMirror bool
	isSingle bool // the relay is neither a mirror nor a member of a cluster
}

type ownedLogs interface {
	// CheckOwners returns an error while no relay in view can own topics. It must not block.
	CheckOwners() error
}

type vouchingLogs interface {
	// Vouches reports whether the log here has all that its owner had a moment ago. It may wait for
	// a lock that is held during the calls of the Set. Logs without it always do.
	Vouches(log string) bool
}

func optionalsOf(logs Logs) (o optionalLogs) {
	o.retainer, _ = logs.(Retainer)
	o.owners, _ = logs.(ownedLogs)
	o.voucher, _ = logs.(vouchingLogs)
	if mirror, ok := logs.(interface{ ReadOnly() bool }); ok {
		o.isMirror = mirror.ReadOnly()
	}
	if relay, ok := logs.(interface{ IsSingle() bool }); ok {
		o.isSingle = relay.IsSingle()
	}
	return o
}

// logName returns the name by which Logs knows the topic.
func (t *topic) logName() string { return sse.LogName(t.name) }

// LogOpened is called when a topic's log is complete here. From now on its subscribers are served.
func (s *Set) LogOpened(name string, ring *ringbuf.Ring) {
	t := s.keep(name)
	t.mu.Lock()
	if t.complete.Load() {
		t.mu.Unlock()
		return
	}
	t.loading = nil
	t.show(ring, byPosition(ring)) // for subscribers from before the topic was last forgotten here
	t.complete.Store(true)
	t.weigh()
	t.mu.Unlock()
	s.logChanged(t)
}

// LogGrew is called when events have become visible in a topic's log, which can be incomplete.
func (s *Set) LogGrew(name string, ring *ringbuf.Ring, by ringbuf.Growth) {
	t := s.keep(name)
	t.mu.Lock()
	switch {
	case !t.complete.Load():
		t.loading = ring
	case ring != t.ring(): // the log was empty when it was opened, and the other side of a partition had begun it before
		t.show(ring, bySequence)
	}
	t.grow(by)
	t.mu.Unlock()
	s.metrics.events.Add(float64(by.Events))
	s.metrics.eventBytes.Add(float64(by.Bytes))
	s.logChanged(t)
}

// LogReplaced is called after a partition, when the log of other relays has survived, and replaces the one here. route
// returns where a subscriber continues.
func (s *Set) LogReplaced(name string, ring *ringbuf.Ring, by ringbuf.Growth, route func(ringbuf.Place) ringbuf.Route) {
	t := s.keep(name)
	t.mu.Lock()
	if t.complete.Load() {
		t.show(ring, route)
	} else {
		t.loading = ring
	}
	t.grow(by)
	t.mu.Unlock()
	t.checkSilence() // this log's last event may be older
	s.logChanged(t)
}

// LogTrimmed is called when the events of a call of Logs.Trim are evicted.
func (s *Set) LogTrimmed(name string) {
	t := s.kept(name)
	if t == nil {
		return
	}
	t.mu.Lock()
	t.weigh()
	t.mu.Unlock()
	s.limitMemory()
}

// LogMerged is called when events of a lost branch were merged into a topic's log, or never will be. Subscribers that
// were on that branch continue where route says.
func (s *Set) LogMerged(name string, route func(ringbuf.Place) ringbuf.Route) {
	t := s.kept(name)
	if t == nil {
		return
	}
	t.mu.Lock()
	t.catchups.linearAfter.Store(math.MaxUint64)
	// A reader that has not followed an earlier redirect yet will have a catchup when it does.
	if log := t.log.Load(); t.complete.Load() && (t.catchups.any() || len(log.redirects) > 0) {
		t.log.Store(log.next(log.ring, &redirect{ring: log.ring, merged: true, route: route}))
	}
	t.mu.Unlock()
	if t.catchups.any() { // a route may owe them a gap, and no event need follow
		t.audience.wake()
	}
}

// LogEnded is called when a topic has ended. Its subscribers get freshet.end, and their streams end. Events of a lost
// branch can still become visible, unless the topic was erased.
func (s *Set) LogEnded(name string, erased bool) {
	t := s.keep(name)
	if erased {
		t.erased.Store(true)
	}
	if t.ended.Swap(true) {
		t.audience.wake() // mirrors stay for an erasure
		return
	}
	t.checkSilence()
	s.background.Go(func() {
		t.end.run(t.audience.size(), s.config.EndOver, t.audience.wake, s.running.Done())
		t.mu.Lock()
		defer t.mu.Unlock()
		if !t.ended.Load() { // the topic was forgotten meanwhile
			t.end.cancel()
		}
	})
}

// LogForgotten is called when a topic's log is no longer kept here.
func (s *Set) LogForgotten(name string) {
	t := s.kept(name)
	if t == nil {
		return
	}
	t.mu.Lock()
	t.complete.Store(false)
	t.loading = nil
	t.weigh()
	t.visible.Store(0)
	t.lacksOlder.Store(false)
	t.isDeferred.Store(false)
	t.catchups.mergedUpTo.Store(0)
	t.ended.Store(false) // if it has ended, LogEnded is called again for the next log
	t.erased.Store(false)
	t.end.cancel()
	t.ring().ReleaseDeflated()
	t.mu.Unlock()
	t.audience.wake() // the streams of mirrors end
	s.unkeep(t)
}

// LogWithdrawn is LogForgotten for a log that has subscribers, and may no longer be served. Their
// streams end, so that the clients ask again.
func (s *Set) LogWithdrawn(name string, why Ending) {
	if t := s.kept(name); t != nil {
		t.mu.Lock()
		t.complete.Store(false) // first, so that no stream begins in the next revision
		log := t.log.Load()
		next := log.next(log.ring, &redirect{ring: log.ring, route: bySequence})
		next.ending = why
		t.log.Store(next)
		t.mu.Unlock()
		s.LogForgotten(name)
	}
}

// show replaces the ring that subscribers read. Subscribers of the old one continue where route says. The caller holds
// t.mu.
func (t *topic) show(ring *ringbuf.Ring, route func(ringbuf.Place) ringbuf.Route) {
	t.catchups.linearAfter.Store(ring.Head().Seq)
	if log := t.log.Load(); log == noLog {
		t.log.Store(&revision{ring: ring})
	} else {
		t.log.Store(log.next(ring, &redirect{ring: log.ring, route: route}))
		log.ring.Forget()
	}
}

// grow notes which events are visible. The caller holds t.mu.
func (t *topic) grow(by ringbuf.Growth) {
	t.visible.Store(by.Head)
	t.weigh()
}

// logChanged is called after each change of a topic's log, without a lock.
func (s *Set) logChanged(t *topic) {
	t.noteGrowth()
	t.amendProof()
	t.grew()
	s.notePublished(t)
	s.limitMemory()
}

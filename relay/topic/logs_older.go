package topic

import (
	"time"

	"freshet/ringbuf"
)

// An edge or a mirror can open a log at the state, and get the older events later. Meanwhile it serves
// the viewers who do not need those. The others wait, and are told to retry rather than given a gap.

// shortRingGrace is how long a ring keeps its events after one with the older events has replaced it. A gzip
// stream that is behind needs them to carry its checksum over. The ring is smaller than its successor, and
// does not count towards the memory limit meanwhile.
const shortRingGrace = 5 * time.Second

// LogLacksOlder is called before LogOpened if the events before the log are still to come.
func (s *Set) LogLacksOlder(name string) { s.keep(name).lacksOlder.Store(true) }

// LogBackfilled ends LogLacksOlder. ring replaces the log, and has all its events at the same positions;
// nil = no older events will come.
func (s *Set) LogBackfilled(name string, ring *ringbuf.Ring) {
	t := s.kept(name)
	if t == nil {
		return
	}
	t.mu.Lock()
	if log := t.log.Load(); ring != nil && t.complete.Load() {
		t.visible.Store(max(t.visible.Load(), log.ring.Oldest().Seq()))
		t.log.Store(log.next(ring, &redirect{ring: log.ring, extends: true}))
		time.AfterFunc(shortRingGrace, func() { log.ring.Forget() })
		t.weigh()
	}
	t.lacksOlder.Store(false)
	t.mu.Unlock()
	s.logChanged(t)
	t.audience.wake()
}

// isExtendedSince reports whether all that has changed since a revision is that older events were added.
func (r *revision) isExtendedSince(number uint16) bool {
	redirects, known := r.since(number)
	for _, d := range redirects {
		if !d.extends && !d.merged {
			return false
		}
	}
	return known
}

// awaitsOlder reports whether the client may need events that are still to come.
func (p *Pending) awaitsOlder() bool {
	t, from := p.topic, p.from
	if !t.lacksOlder.Load() {
		return false
	}
	ring := t.ring()
	switch {
	case from.After != "":
		_, found := ring.Find(from.After)
		return found == ringbuf.Evicted || found == ringbuf.Unknown
	case from.From == FromState:
		return false
	case !p.stateFirst.IsZero():
		return p.mayMissPulled(ring, p.stateFirst)
	case from.From == FromLive:
		return !from.Since.IsZero() && p.mayMissPulled(ring, from.Since)
	}
	return true
}

// mayMissPulled reports whether a pull that the client has started may have brought events that precede
// the log. A mirror's upstream includes those in the first copy.
func (p *Pending) mayMissPulled(ring *ringbuf.Ring, asked time.Time) bool {
	isPulled := p.following != nil && !p.topic.set.logs.isMirror
	return isPulled && !ring.LastEvent().Before(asked.Truncate(time.Millisecond)) && ring.Since(asked) == ring.Oldest()
}

package topic

import (
	"cmp"
	"sync/atomic"
	"time"

	"freshet/ringbuf"
)

// A silence says whether a topic has had no event for its rule's EventTimeout. It is up to date
// while the topic has subscribers. Each relay and mirror derives it from its own copy of the log. So
// unlike a report of SourceDown, it is passed on neither to mirrors nor by a Derivation.
//
// Any event of a source counts, whatever keys a subscriber selects; see Ring.LastEvent. Its commit time
// is compared with this relay's clock, so skew adds to the timeout. Eviction does not restart the time.
type silence struct {
	status atomic.Pointer[sourceStatus] // written under audience.mu; nil = it was never down

	// Guarded by audience.mu.
	began   time.Time   // stands in for the last event of a log that does not know when that was
	grew    time.Time   // no event came later; it stands in for a commit time that lies in the future
	timer   *time.Timer // nil = it was never set
	isAhead bool        // the log's last event lies in the future: a clock was set back
	armed   bool        // the timer will fire no later than the timeout can pass

	isLogged bool // guarded by audience.mu too; the operator has been warned of this outage
}

// current returns the newest change. s and the result can be nil.
func (s *silence) current() *sourceStatus {
	if s == nil {
		return nil
	}
	return s.status.Load()
}

// LogEventTimeout sets the EventTimeout of a mirror's upstream, which replaces that of the mirror's
// own rule; 0 = it has none.
func (s *Set) LogEventTimeout(name string, timeout time.Duration) {
	t := s.keep(name)
	if t.upstreamTimeout.Swap(int64(timeout)) != int64(timeout) {
		t.eventTimeoutChanged()
	}
}

func (t *topic) eventTimeout() time.Duration {
	return cmp.Or(time.Duration(t.upstreamTimeout.Load()), t.rule().EventTimeout)
}

func (t *topic) eventTimeoutChanged() {
	t.checkSilence()
	t.audience.wake() // mirrors inherit it
}

// noteGrowth ends a silence. While the timer runs, it costs an event no more than a lock.
func (t *topic) noteGrowth() {
	a := &t.audience
	s := a.silence.Load()
	if s == nil {
		return
	}
	a.mu.Lock()
	s.grew = time.Now()
	if a.present == 0 { // nothing else notices that the outage has ended
		s.isLogged = false
	}
	armed := s.armed
	a.mu.Unlock()
	if !armed {
		t.checkSilence()
	}
}

// checkSilence brings the topic's silence up to date, and wakes its subscribers if it changed.
func (t *topic) checkSilence() {
	a := &t.audience
	if a.silence.Load() == nil && t.eventTimeout() == 0 {
		return
	}
	a.mu.Lock()
	changed := a.present > 0 && t.updateSilence(time.Now())
	outage := a.takeUnloggedSilence()
	a.mu.Unlock()
	if changed {
		a.wake()
	}
	if outage != nil {
		t.logSilence(outage.since)
	}
}

// updateSilence is checkSilence for a caller that holds audience.mu.
func (t *topic) updateSilence(now time.Time) (changed bool) {
	s := t.audience.silence.Load()
	if s == nil {
		s = &silence{began: now, grew: now}
		t.audience.silence.Store(s) // before the log is read, so that noteGrowth misses no event
	}
	last, left, applies := t.measureSilence(s, t.ring(), now)
	s.isAhead = last.After(s.grew.Add(time.Second))
	s.armed = applies && left > 0
	switch {
	case !s.armed:
		s.stop()
	case s.timer == nil:
		s.timer = time.AfterFunc(left, t.checkSilence)
	default:
		s.timer.Reset(left)
	}
	status := sourceStatus{down: applies && left <= 0, since: now}
	if status.down {
		status.since = last
	}
	changed = status.down != s.current().isDown()
	if changed || status.down { // an event may have come and gone while nobody watched
		s.status.Store(&status)
	}
	return changed
}

// measureSilence returns the time of a log's last event, and what is left of the EventTimeout if that
// applies. The caller holds audience.mu.
func (t *topic) measureSilence(s *silence, ring *ringbuf.Ring, now time.Time) (last time.Time, left time.Duration, applies bool) {
	timeout := t.eventTimeout()
	last = ring.LastEvent()
	if last.IsZero() && ring.Oldest().Seq() > 0 { // the relay that sent the log has not said
		last = s.began
	}
	applies = timeout > 0 && !last.IsZero() && !t.ended.Load()
	left = timeout - max(now.Sub(last), now.Sub(s.grew))
	return last, left, applies
}

// isSilent reports whether a subscriber of a log would find its EventTimeout expired. It changes
// nothing, and needs no subscriber.
func (t *topic) isSilent(ring *ringbuf.Ring) bool {
	t.audience.mu.Lock()
	defer t.audience.mu.Unlock()
	now := time.Now()
	s := t.audience.silence.Load()
	if s == nil {
		s = &silence{began: now, grew: now}
	}
	_, left, applies := t.measureSilence(s, ring, now)
	return applies && left <= 0
}

// leaveSilence is called after the last subscriber. An outage is remembered, so that the next
// segment can report its end, and so is a silence that the log's times cannot tell. The caller holds mu.
func (a *audience) leaveSilence() {
	s := a.silence.Load()
	if s == nil || s.current().isDown() {
		return
	}
	s.stop()
	s.armed = false
	if !s.isAhead {
		a.silence.Store(nil)
	}
}

func (s *silence) stop() {
	if s.timer != nil {
		s.timer.Stop()
	}
}

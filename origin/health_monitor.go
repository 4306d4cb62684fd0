package origin

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// A monitor connects a pull's health with the clock, the connection, the log and Source.Health.
type monitor struct {
	// Static after construction.
	source *Source
	topic  string
	log    *slog.Logger

	// Guarded by mu.
	mu         sync.Mutex
	state      health
	disconnect context.CancelCauseFunc // of the newest connection
	whenUp     func()                  // is called once, when that connection works; can be nil
	timer      *time.Timer
	due        time.Time // of the timer; zero = it does not run
	stopped    bool
}

// update gives the state an input, and acts on the result.
func (m *monitor) update(input func(h *health, now time.Time)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	h, now := &m.state, time.Now()
	input(h, now)
	if !h.reported && m.source.Health != nil {
		m.source.Health(m.topic, reason(h.down))
	}
	if h.reported = true; h.down == nil && m.whenUp != nil {
		m.whenUp()
		m.whenUp = nil
	}
	// A deadline that has moved back is found when the timer fires, which saves a reset for each event.
	if due := h.deadline(); !due.IsZero() && !m.stopped && (m.due.IsZero() || due.Before(m.due)) {
		if m.due = due; m.timer == nil {
			m.timer = time.AfterFunc(due.Sub(now), m.tick)
		} else {
			m.timer.Reset(due.Sub(now))
		}
	}
}

func (m *monitor) tick() {
	m.update(func(h *health, now time.Time) {
		if m.due = (time.Time{}); m.stopped {
			return
		}
		if err := h.tick(now); err != nil {
			m.disconnect(err)
			m.due = now // the timer rests until the connection has ended
		}
	})
}

// stop is called when the pull has ended. Nothing is reported after it.
func (m *monitor) stop() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped = true; m.timer != nil {
		m.timer.Stop()
	}
}

func (m *monitor) connected(disconnect context.CancelCauseFunc, whenUp func()) {
	m.update(func(h *health, now time.Time) {
		m.disconnect, m.whenUp = disconnect, whenUp
		h.connected(now)
	})
}

// received is called when messages have come.
func (m *monitor) received() {
	if m.source.EventTimeout > 0 {
		m.update(func(h *health, _ time.Time) { h.link.busy = true })
	}
}

// handled is called when the messages are committed. catchUp is how long the connection must now be
// without a fetch to have no backlog.
func (m *monitor) handled(heard bool, catchUp time.Duration) {
	m.update(func(h *health, now time.Time) {
		h.handled(now, heard)
		if h.link.behind {
			h.link.caughtUpAt = now.Add(catchUp)
		}
	})
}

func (m *monitor) fetching(late bool) {
	m.update(func(h *health, _ time.Time) {
		wasUp := h.down == nil
		h.fetching(late)
		if wasUp && h.down != nil && m.source.mayExplain("behind", "", explainEvery) {
			m.log.Warn("feed fell behind", "error", h.down)
		}
	})
}

func (m *monitor) committed() {
	m.update(func(h *health, now time.Time) {
		h.committed(now)
		m.shareLastEvent(h)
	})
}

func (m *monitor) expectEvents(expected bool) {
	m.update(func(h *health, now time.Time) {
		h.expectEvents(now, expected)
		m.shareLastEvent(h)
	})
}

// shareLastEvent sets what EventAge reads.
func (m *monitor) shareLastEvent(h *health) {
	if h.unsubscribed {
		m.source.lastEvent.Store(0)
		return
	}
	m.source.lastEvent.Store(h.lastEvent.UnixNano())
}

// progressed is called before ended.
func (m *monitor) progressed(how progress) {
	m.update(func(h *health, _ time.Time) { h.link.progress = how })
}

// stalled makes later connections prove that they work.
func (m *monitor) stalled(why stall) { m.update(func(h *health, _ time.Time) { h.stall = why }) }

func (m *monitor) suspect(err error) {
	m.update(func(h *health, now time.Time) {
		if h.suspect(now, err) && m.source.mayWarn() {
			m.log.Warn("feed reported an error", "error", m.source.Describe(err))
		}
	})
}

// unmapped is called for a stream's message of which nothing could be mapped.
func (m *monitor) unmapped(why error) {
	if m.source.UnmappedTimeout == 0 {
		return
	}
	m.update(func(h *health, now time.Time) {
		if err := h.noItem(now, why); err != nil && m.source.mayWarn() {
			m.log.Warn("feed stopped matching its mapping", "error", m.source.Describe(err))
		}
	})
}

// mapped is called for a message that yields events. Their commit ends an outage.
func (m *monitor) mapped() {
	if m.source.UnmappedTimeout > 0 {
		m.update(func(h *health, _ time.Time) { h.unmappedSince, h.unmappable = time.Time{}, nil })
	}
}

// setRetry takes the base of the backoff from the origin.
func (m *monitor) setRetry(base time.Duration) {
	m.update(func(h *health, _ time.Time) { h.attempts.backoff.setBase(base) })
}

// ended returns the results of health.ended, and the index of the URL to try.
func (m *monitor) ended(err error) (url int, wait time.Duration, served bool) {
	m.update(func(h *health, now time.Time) {
		wait, served = h.ended(now, err, random)
		url, m.due = h.attempts.url, time.Time{}
	})
	return url, wait, served
}

func (m *monitor) failures() (n int) {
	m.update(func(h *health, _ time.Time) { n = h.attempts.backoff.failures })
	return n
}

// use says that an attempt goes to another URL than ended has proposed.
func (m *monitor) use(url int) { m.update(func(h *health, _ time.Time) { h.attempts.url = url }) }

// mayWarn limits the warnings that subscribers or a provider can cause to one a second.
func (s *Source) mayWarn() bool {
	now, last := time.Now().UnixNano(), s.warned.Load()
	return now-last >= int64(time.Second) && s.warned.CompareAndSwap(last, now)
}

// EventAge returns the time since the feed's last event, or since it is pulled if it has had none.
// With a KeyPlan it is 0 while there are no keys, and starts again with the first.
func (s *Source) EventAge() time.Duration {
	if last := s.lastEvent.Load(); last != 0 {
		return time.Since(time.Unix(0, last))
	}
	return 0
}

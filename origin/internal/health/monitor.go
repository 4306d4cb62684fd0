package health

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"freshet/origin/internal/steady"
)

// A Monitor connects a pull's health with the clock and the connection.
type Monitor struct {
	// Static after construction.
	report    func(down error)
	lastEvent *atomic.Int64
	restarted func() // see Inherit

	// Guarded by mu.
	mu         sync.Mutex
	state      state
	disconnect context.CancelCauseFunc // of the newest connection
	whenUp     func()                  // is called once, when that connection works; can be nil
	timer      *time.Timer
	due        time.Time // of the timer; zero = it does not run
	stopped    bool
}

// NewMonitor returns the Monitor of a pull that has not connected yet. It calls report with nil when the
// pull begins to work, and with the cause whenever it fails. It stores the time of the last event in
// lastEvent, by steady.Now; 0 = none is expected.
func NewMonitor(rules Rules, b Backoff, report func(down error), lastEvent *atomic.Int64) *Monitor {
	return &Monitor{report: report, lastEvent: lastEvent, state: newState(time.Now(), rules, b)}
}

// Inherit takes how much of the event timeout has passed under earlier pulls. Call it first. ExpectEvents calls
// restarted when it stops or starts that time.
func (m *Monitor) Inherit(silence time.Duration, restarted func()) {
	m.state.inherit(time.Now(), silence)
	m.restarted = restarted
}

// InheritLate is Inherit for a pull that is under way. It returns false, and changes nothing, after an event.
func (m *Monitor) InheritLate(silence time.Duration) (applies bool) {
	m.update(func(h *state, now time.Time) { applies = h.inheritLate(now, silence) })
	return applies
}

// Silence returns how much of the event timeout has passed.
func (m *Monitor) Silence() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.silence(time.Now())
}

// SetWatched says whether a template's topic has viewers. Any goroutine may call it.
func (m *Monitor) SetWatched(isWatched bool) {
	m.update(func(h *state, now time.Time) { h.setWatched(now, isWatched) })
}

// SetPolled says that a viewer that came at that time has left at once. Any goroutine may call it.
func (m *Monitor) SetPolled(came time.Time) {
	m.update(func(h *state, now time.Time) { h.setPolled(now, came) })
}

// update gives the state an input, and acts on the result.
func (m *Monitor) update(input func(h *state, now time.Time)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	h, now := &m.state, time.Now()
	input(h, now)
	if !h.reported {
		m.report(h.status())
	}
	h.reported = true
	linkWorks := h.down == nil || h.isSilent()
	if linkWorks && m.whenUp != nil {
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

func (m *Monitor) tick() {
	m.update(func(h *state, now time.Time) {
		if m.due = (time.Time{}); m.stopped {
			return
		}
		if err := h.tick(now); err != nil {
			m.disconnect(err)
			m.due = now // the timer rests until the connection has ended
		}
	})
}

// Stop is called when the pull has ended. Nothing is reported after it.
func (m *Monitor) Stop() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped = true; m.timer != nil {
		m.timer.Stop()
	}
}

func (m *Monitor) Connected(disconnect context.CancelCauseFunc, whenUp func()) {
	m.update(func(h *state, now time.Time) {
		m.disconnect, m.whenUp, m.due = disconnect, whenUp, time.Time{}
		h.connected(now)
	})
}

// Received is called when the work on a batch begins. isReplaying says that it may belong to a replay.
func (m *Monitor) Received(isReplaying bool) {
	m.update(func(h *state, _ time.Time) { h.received(isReplaying) })
}

// A Batch describes messages that were committed together.
type Batch struct {
	Arrived     time.Time     // when the last did
	IsHeard     bool          // the origin has sent anything, if only a heartbeat
	HasNext     bool          // more messages are waiting
	IsReplaying bool          // they are the rest of a replay
	CatchUp     time.Duration // how long the connection must now be without a fetch to have no backlog
}

// Handled is called when a batch is committed.
func (m *Monitor) Handled(b Batch) { m.update(func(h *state, now time.Time) { h.handled(now, b) }) }

// SetLate says whether messages wait too long for their commit. Any goroutine may call it.
func (m *Monitor) SetLate(isLate bool) {
	m.update(func(h *state, _ time.Time) { h.setLate(isLate) })
}

// Fetching is called before each fetch. It returns why the pull is down, if it has been up until now.
func (m *Monitor) Fetching(late bool) (fellBehind error) {
	m.update(func(h *state, _ time.Time) {
		wasUp := h.down == nil
		h.fetching(late)
		if wasUp {
			fellBehind = h.down
		}
	})
	return fellBehind
}

func (m *Monitor) Committed() {
	m.update(func(h *state, now time.Time) {
		h.committed(now)
		m.shareLastEvent(h)
	})
}

func (m *Monitor) ExpectEvents(expected bool) {
	isChange := false
	m.update(func(h *state, now time.Time) {
		isChange = h.unsubscribed == expected
		h.expectEvents(now, expected)
		m.shareLastEvent(h)
	})
	if isChange && m.restarted != nil {
		m.restarted()
	}
}

// SetIdle says whether the feed wants no keys and holds none. It is then up.
func (m *Monitor) SetIdle(isIdle bool) { m.update(func(h *state, _ time.Time) { h.setIdle(isIdle) }) }

func (m *Monitor) shareLastEvent(h *state) {
	if h.unsubscribed {
		m.lastEvent.Store(0)
		return
	}
	m.lastEvent.Store(steady.Of(h.lastEvent))
}

// Progressed is called before Ended.
func (m *Monitor) Progressed(how Progress) {
	m.update(func(h *state, _ time.Time) { h.link.progress = how })
}

// Awaited takes how long an HTTP response's header has taken. It is called after Connected.
func (m *Monitor) Awaited(d time.Duration) {
	m.update(func(h *state, _ time.Time) { h.link.awaited = d })
}

// Stalled makes later connections prove that they work.
func (m *Monitor) Stalled(why Stall) { m.update(func(h *state, _ time.Time) { h.stall = why }) }

// Suspect takes a provider's error, and reports whether it is the first since an event.
func (m *Monitor) Suspect(err error) (first bool) {
	m.update(func(h *state, now time.Time) { first = h.suspect(now, err) })
	return first
}

// Unmapped is called for a stream's message of which nothing could be mapped. It returns an error when
// the unmapped timeout has just passed.
func (m *Monitor) Unmapped(arrived time.Time, why error) (timedOut error) {
	if m.state.Unmapped > 0 {
		m.update(func(h *state, _ time.Time) { timedOut = h.noItem(arrived, why) })
	}
	return timedOut
}

// Mapped is called for a message that yields events. Their commit ends an outage.
func (m *Monitor) Mapped() {
	if m.state.Unmapped > 0 {
		m.update(func(h *state, _ time.Time) { h.unmappedSince, h.unmappable = time.Time{}, nil })
	}
}

// SetRetry takes the base of the backoff from the origin.
func (m *Monitor) SetRetry(base time.Duration) {
	m.update(func(h *state, _ time.Time) {
		h.attempts.backoff.setBase(base)
		h.IsPrompt = false
	})
}

// Ended returns the results of state.ended, and the index of the URL to try.
func (m *Monitor) Ended(err error) (url int, wait time.Duration, served bool) {
	m.update(func(h *state, now time.Time) {
		wait, served = h.ended(now, err, rand.Int64N)
		url, m.due = h.attempts.url, time.Time{}
	})
	return url, wait, served
}

func (m *Monitor) Failures() (n int) {
	m.update(func(h *state, _ time.Time) { n = h.attempts.backoff.Failures })
	return n
}

// Use says that an attempt goes to another URL than Ended has proposed.
func (m *Monitor) Use(url int) { m.update(func(h *state, _ time.Time) { h.attempts.url = url }) }

// Package health decides whether a pull is up or down, when its connection is replaced, and how long
// the next attempt waits. A [Monitor] owns one timer and no goroutine.
//
// A pull is up when an event is committed, a poll succeeds, or a new connection has stood for
// [SettleTime]. That time is not enough after these failures:
//
//	a commit failed            up with an event, or a connection that outlasts the idle timeout
//	the idle timeout expired   the same, or a heartbeat that comes after SettleTime
//	two connections in a row   a connection that lasts, or a long poll with new data
//	  worked and did not last
//	the event timeout or the   an event. Both run across reconnects, the first also across pulls.
//	  unmapped timeout expired   Comments, pings and skipped types are not unmappable messages
//
// Apart from all that, a pull is down while its queue is late; see [ErrLate]. And a connection that
// resumes is not reported as up before it has committed its replay.
//
// A connection has lasted after five times the base of the backoff, but within SettleTime and
// [LastingTime]. That resets the backoff, and so does a short response with [Progress]. The first wait is
// random up to the base. Its limit then doubles, and each wait is at least half of the limit, which bounds
// the rate of attempts. After a response that has only Changed, the wait is at least 1.5 times the base,
// or changedWait if that is less. Each topic of a template has its own backoff, which new subscribers do
// not reset. With [Rules.IsPrompt], the clean end of a response that lasted [LastingTime] brings no wait.
// If the event timeout closes a connection before it has lasted, the wait grows only until it makes up for that.
//
// A long poll may hold its header until it has an event, so its connections never stand. Its answer is a
// response that ends cleanly within SettleTime, and has Advanced or was awaited for LastingTime. The pull
// then stays up until the next attempt fails, if that begins within LastingTime.
package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"time"
)

const (
	// SettleTime is how long a connection without events must last to count as working. Many providers
	// accept a connection and only then refuse the login.
	SettleTime = 2 * time.Second
	// LastingTime is how long a connection must last to reset the backoff; less with a short retry.
	LastingTime = 10 * time.Second
	// maxFlaps is how many short connections in a row count as working.
	maxFlaps = 2
	// changedWait is the least wait after a short response that only changed; less with a short retry.
	changedWait = 3 * time.Second
)

var (
	ErrUnconnected = errors.New("the feed has not connected yet")
	ErrIdle        = errors.New("the origin sent nothing for idle_timeout")
	// ErrLate is reported while the connection's queue is late, whatever else is wrong.
	ErrLate error = lateError{}
)

type lateError struct{}

func (lateError) Error() string {
	return "messages have waited for their commit for more than five seconds, so the values are late"
}

// Behind tells Source.Health that the connection goes on.
func (lateError) Behind() bool { return true }

// Late tells Source.Health that the failure has lasted long enough to tell viewers at once.
func (lateError) Late() bool { return true }

// A behindError is why a feed with a working connection counts as down.
type behindError struct{}

func (behindError) Error() string { return "messages wait for fetches, so the values are late" }

// Behind tells Source.Health that the connection goes on.
func (behindError) Behind() bool { return true }

// A silentError is why a feed counts as down after the event timeout. It is reported only while nothing
// else is wrong, so that monitoring can tell a quiet source from a broken feed.
type silentError struct{ timeout time.Duration }

func (e silentError) Error() string {
	return fmt.Sprintf("no event came for event_timeout (%v)", e.timeout)
}

// Silent tells Source.Health that only events are missing.
func (silentError) Silent() bool { return true }

// A Progress says what a response brought before its origin ended it. A long-polling origin ends each
// one after an event or a few. So does a provider that has displaced the relay, after a greeting or a snapshot.
type Progress int

const (
	NoProgress Progress = iota
	Changed             // other data or a new cursor, but not both: it may be such a provider
	Advanced            // other data and a new cursor
)

// A Stall is a failure that a new connection alone does not disprove.
type Stall int

const (
	noStall      Stall = iota
	originSilent       // a connection reached the idle timeout
	CommitFailed
	LoginFailed // a connection ended during a wait, though messages flowed
)

// A state has no I/O and no clock: a Monitor tells it what happened, and calls tick at deadline.
type state struct {
	Rules

	down     error // nil = up
	reported bool  // Monitor.Report knows of down
	stall    Stall
	link     link

	// What outlasts a connection.
	lastEvent     time.Time // or the start of the first pull; moved on by time without viewers or keys
	unwatchedAt   time.Time // since when there have been no viewers or keys, which pauses the event timeout; zero = there are
	newsAt        time.Time // of this pull's last event; zero = it has committed none
	awaitsPoll    bool      // the last pause counts after all if a poll follows
	starved       error     // set after the event timeout, until the next event
	unmappedSince time.Time // of the first unmappable message since the last event
	unmappable    error     // set after the unmapped timeout
	unsubscribed  bool      // the feed has no keys, so no event is expected

	isIdle bool // nor does it hold any values, so it is up whatever its connection does

	attempts attempts
}

// Rules are a Source's settings. A zero timeout is off.
type Rules struct {
	Idle, Event, Unmapped, Poll time.Duration
	URLs                        int
	IsPrompt                    bool // neither the settings nor the origin have asked for a wait after a clean end
}

// A link is what a state knows of the connection. It is zero while there is none.
type link struct {
	opened    time.Time
	upAt      time.Time // when it counts as working, unless something happens first
	handled   time.Time // when messages were last handled
	worked    bool
	progress  Progress
	awaited   time.Duration // from the request to the response's header
	busy      bool          // messages are waiting or being committed, and may have an event
	suspicion error         // the provider's error, which no event has followed
	suspected time.Time

	// resumed is when keys were wanted again, if the event timeout had expired by then. The connection has
	// a whole timeout from that moment to bring an event, before it is replaced.
	resumed time.Time

	outage     error     // from before the connection. It is reported until the replay is committed
	isLate     bool      // see ErrLate
	behind     bool      // messages wait for fetches
	caughtUpAt time.Time // when that ends, unless another fetch comes first
}

type attempts struct {
	backoff Backoff
	url     int // index of the URL to try next
	tried   int // URLs that have failed since the last wait
	flaps   int // connections in a row that worked, but did not last
}

func newState(now time.Time, rules Rules, b Backoff) state {
	return state{Rules: rules, down: ErrUnconnected, reported: true, lastEvent: now, attempts: attempts{backoff: b}}
}

// inherit takes how much of the event timeout has passed under earlier pulls.
func (h *state) inherit(now time.Time, silence time.Duration) {
	h.lastEvent = now.Add(-silence)
	if h.Event > 0 && silence >= h.Event {
		h.starved = silentError{h.Event}
	}
}

// inheritLate is inherit for a pull that is under way. It returns false if that has had an event.
func (h *state) inheritLate(now time.Time, silence time.Duration) bool {
	if !h.newsAt.IsZero() {
		return false
	}
	if silence > h.silence(now) {
		h.inherit(cmp.Or(h.unwatchedAt, now), silence)
	}
	if h.starved != nil && h.down == nil {
		h.fail(h.starved)
	}
	return true
}

// silence returns how much of the event timeout has passed.
func (h *state) silence(now time.Time) time.Duration {
	return max(cmp.Or(h.unwatchedAt, now).Sub(h.lastEvent), 0)
}

// setWatched says whether a template's topic has viewers, or a feed with a KeyPlan has keys.
func (h *state) setWatched(now time.Time, isWatched bool) {
	if isWatched {
		h.lastEvent, h.unwatchedAt = now.Add(-h.silence(now)), time.Time{}
	} else {
		h.unwatchedAt, h.awaitsPoll = cmp.Or(h.unwatchedAt, now), false
	}
}

// setPolled says that the last viewer has left at once. See Source.SetPolled.
func (h *state) setPolled(now, came time.Time) {
	h.setWatched(now, true)
	switch {
	case h.awaitsPoll:
		h.lastEvent, h.awaitsPoll = h.newsAt, false
	case !h.newsAt.Before(came):
		h.unwatchedAt, h.awaitsPoll = now, true
	}
}

func (h *state) connected(now time.Time) {
	h.link = link{opened: now, isLate: h.link.isLate}
	if h.Poll > 0 { // it works when its response is committed
		return
	}
	if h.link.upAt = now.Add(SettleTime); h.stall != noStall {
		h.link.upAt = h.link.upAt.Add(h.Idle)
	}
}

func (h *state) received(isReplaying bool) {
	h.link.busy = true
	if isReplaying && h.link.outage == nil {
		h.link.outage = h.down
	}
}

// handled ends the work on some messages. A heartbeat ends a silence; a greeting does not.
func (h *state) handled(now time.Time, b Batch) {
	h.link.busy, h.link.handled = b.HasNext, now
	if !b.IsReplaying && h.link.outage != nil {
		h.link.outage, h.reported = nil, h.reported && h.down != nil
	}
	isHeartbeat := b.IsHeard && b.Arrived.Sub(h.link.opened) >= SettleTime
	endsSilence := isHeartbeat && h.stall == originSilent && h.link.suspicion == nil
	if h.Poll > 0 || endsSilence {
		h.works(now)
	}
	if h.link.behind {
		h.link.caughtUpAt = now.Add(b.CatchUp)
	}
}

// setLate takes the queue's verdict. Afterwards, whatever else is wrong is reported again.
func (h *state) setLate(isLate bool) {
	h.link.isLate = isLate
	h.reported = false
}

// fetching is called before each fetch. late says that its message has waited for others.
func (h *state) fetching(late bool) {
	h.link.caughtUpAt = time.Time{}
	if late && !h.link.behind {
		h.link.behind = true
		h.fail(behindError{})
	}
}

func (h *state) committed(now time.Time) {
	h.lastEvent, h.starved, h.link.suspicion = now, nil, nil
	h.newsAt = now
	h.works(now)
}

// expectEvents says whether a feed with a KeyPlan has keys. Without any, the timeouts for events do
// not run, and a poll is up although it makes no request.
func (h *state) expectEvents(now time.Time, expected bool) {
	switch {
	case expected && h.unsubscribed:
		h.unsubscribed = false
		h.setWatched(now, true)
		if h.silence(now) >= h.Event {
			h.link.resumed = now
		}
	case !expected && !h.unsubscribed:
		lackedEvents := h.starved != nil || h.unmappable != nil || h.link.suspicion != nil
		h.unsubscribed, h.unmappedSince = true, time.Time{}
		h.setWatched(now, false)
		h.starved, h.unmappable, h.link.suspicion = nil, nil, nil
		if lackedEvents && !h.link.opened.IsZero() {
			h.works(now)
		}
	}
	if h.unsubscribed && h.Poll > 0 {
		h.works(now)
	}
}

// setIdle says whether a feed wants nothing. Providers close such connections, which says nothing about
// the one for its first key.
func (h *state) setIdle(isIdle bool) {
	h.isIdle = isIdle
	h.reported = h.reported && h.down == nil
	if !isIdle {
		h.attempts.backoff.Succeeded()
		h.attempts.flaps = 0
	}
}

// status returns what to report: why the pull is down, or nil.
func (h *state) status() error {
	if h.isIdle {
		return nil
	}
	if h.link.isLate {
		return ErrLate
	}
	if h.isSilent() && h.unmappable != nil {
		return h.unmappable
	}
	return cmp.Or(h.down, h.link.outage)
}

func (h *state) isSilent() bool { return h.starved != nil && errors.Is(h.down, h.starved) }

// works is called when the connection shows that it works. That is not enough if the ones before it
// did so too, and then ended.
func (h *state) works(now time.Time) {
	if lasted := h.link.opened.Add(h.lasting()); h.attempts.flaps >= maxFlaps && now.Before(lasted) {
		h.link.upAt = lasted
		return
	}
	h.link.upAt = time.Time{}
	if h.starved != nil && !h.link.behind && !h.isSilent() {
		h.fail(h.starved) // the earlier failure is over
	}
	if h.starved == nil && h.unmappable == nil && !h.link.behind {
		h.reported = h.reported && (h.down == nil || h.link.outage != nil)
		h.down, h.stall, h.link.worked = nil, noStall, true
	}
}

func (h *state) fail(err error) { h.down, h.reported, h.link.upAt = err, false, time.Time{} }

// suspect takes a provider's error, and reports whether it is the first since an event. It may be
// about one symbol of many, so the connection is only replaced if no event follows within the idle timeout.
func (h *state) suspect(now time.Time, err error) (first bool) {
	if h.link.suspicion != nil {
		return false
	}
	h.fail(err)
	h.link.suspicion, h.link.suspected = err, now
	return true
}

// noItem takes a stream's message of which nothing could be mapped. It returns an error when the
// unmapped timeout has just passed.
func (h *state) noItem(now time.Time, why error) error {
	if h.unsubscribed {
		return nil
	}
	h.unmappedSince = cmp.Or(h.unmappedSince, now)
	if h.unmappable != nil || now.Sub(h.unmappedSince) < h.Unmapped {
		return nil
	}
	h.unmappable = fmt.Errorf("no message matched the mapping for unmapped_timeout (%v): %w", h.Unmapped, why)
	h.fail(h.unmappable)
	return h.unmappable
}

// timeouts returns when the feed is down for want of events, and when its connection is replaced
// because of that or of a suspicion. Zero = never.
func (h *state) timeouts() (starves, freezes, condemned time.Time) {
	if h.Event > 0 && !h.link.busy && h.unwatchedAt.IsZero() {
		if h.starved == nil {
			starves = h.lastEvent.Add(h.Event)
		}
		if !h.link.opened.IsZero() {
			freezes = later(h.lastEvent, later(h.link.opened, h.link.resumed)).Add(h.Event)
		}
		if h.Poll > 0 && h.link.handled.Before(freezes) { // wait for the next response, which may have a change
			freezes = time.Time{}
		}
	}
	if h.link.suspicion != nil && !h.link.busy {
		condemned = h.link.suspected.Add(h.Idle)
	}
	return starves, freezes, condemned
}

// deadline returns when tick has something to do; zero = never.
func (h *state) deadline() (first time.Time) {
	starves, freezes, condemned := h.timeouts()
	for _, at := range [...]time.Time{starves, freezes, condemned, h.link.upAt, h.link.caughtUpAt} {
		if !at.IsZero() && (first.IsZero() || at.Before(first)) {
			first = at
		}
	}
	return first
}

// tick returns an error if the connection must be closed.
func (h *state) tick(now time.Time) (disconnect error) {
	due := func(at time.Time) bool { return !at.IsZero() && !now.Before(at) }
	starves, freezes, condemned := h.timeouts()
	if due(starves) {
		h.starved = silentError{h.Event}
		if h.down == nil { // otherwise that failure explains the silence
			h.fail(h.starved)
		}
	}
	if due(h.link.caughtUpAt) {
		h.link.behind, h.link.caughtUpAt = false, time.Time{}
		if h.link.suspicion == nil {
			h.link.upAt = now
		}
	}
	if due(h.link.upAt) {
		h.works(now)
	}
	switch {
	case due(condemned):
		return h.link.suspicion
	case due(freezes):
		return h.starved
	}
	return nil
}

// ended takes the error that has ended a connection or an attempt, and returns how long the next one
// waits. served says that the connection had worked; its URL is then tried again.
func (h *state) ended(now time.Time, err error, random func(n int64) int64) (wait time.Duration, served bool) {
	isAnswer := h.isLongPollAnswer(now, err)
	if isAnswer {
		h.attempts.flaps = 0
		h.link.opened = h.link.opened.Add(-h.link.awaited)
		h.works(now)
	}
	last := h.link
	h.link = link{}
	h.reported = h.reported && !last.isLate
	if !last.opened.IsZero() && isIdleTimeout(err) {
		h.stall = originSilent
	}
	wait, served = h.planAttempt(now, last, err, random)
	keepsStatus := isAnswer && wait < LastingTime && (h.down == nil || h.isSilent())
	if !keepsStatus {
		h.fail(err)
	}
	return wait, served
}

func isIdleTimeout(err error) bool {
	return errors.Is(err, ErrIdle) || errors.Is(err, context.DeadlineExceeded)
}

// isLongPollAnswer reports whether the connection's end is the normal end of a long poll's response.
func (h *state) isLongPollAnswer(now time.Time, err error) bool {
	l := &h.link
	endedAtOnce := !l.opened.IsZero() && errors.Is(err, io.EOF) && now.Sub(l.opened) < SettleTime
	return endedAtOnce && l.suspicion == nil && (l.progress == Advanced || l.awaited >= LastingTime)
}

// planAttempt chooses the URL of the next attempt, and returns the results of ended.
func (h *state) planAttempt(now time.Time, last link, err error, random func(n int64) int64) (wait time.Duration, served bool) {
	a, open := &h.attempts, !last.opened.IsZero()
	lasted := open && now.Sub(last.opened) >= h.lasting()
	progressed := last.progress != NoProgress && last.suspicion == nil
	if h.Poll == 0 { // streams may end; polls end only by failing
		served = (last.worked || lasted || progressed) && !errors.Is(err, h.starved)
		if lasted || progressed {
			a.backoff.Succeeded()
			a.flaps = 0
		} else if last.worked {
			a.flaps++
		}
	}
	if !served {
		a.url = (a.url + 1) % max(h.URLs, 1)
		if a.tried++; a.tried < h.URLs {
			return 0, false
		}
	}
	a.tried = 0
	if h.IsPrompt && open && errors.Is(err, io.EOF) && now.Sub(last.opened) >= LastingTime {
		return 0, served
	}
	hitEventTimeout := h.starved != nil && errors.Is(err, h.starved)
	switch _, unanswered := errors.AsType[*url.Error](err); {
	case h.Poll > 0 && unanswered:
		return min(h.Poll, a.backoff.Most), false
	case h.Poll > 0: // a request that got a response may count towards a quota
		return h.Poll, false
	case progressed && last.progress == Changed && !lasted:
		return max(a.backoff.Next(random), min(a.backoff.Base*3/2, changedWait)), served
	case open && !lasted && hitEventTimeout:
		return a.waitAfterSilence(h.lasting()-now.Sub(last.opened), random), served
	}
	return a.nextWait(random), served
}

func (a *attempts) nextWait(random func(n int64) int64) time.Duration {
	if a.backoff.Failures == 0 {
		return a.backoff.Next(random)
	}
	// Full jitter would put no bound on the rate of attempts.
	return a.backoff.Next(func(n int64) int64 { return n/2 + random(n-n/2) })
}

// waitAfterSilence is nextWait for a short connection that the event timeout has closed. untilLasted is how much
// longer it had to stay open to reset the backoff. A wait of that length resets the backoff too.
func (a *attempts) waitAfterSilence(untilLasted time.Duration, random func(n int64) int64) time.Duration {
	if wait := a.nextWait(random); wait < untilLasted {
		return wait
	}
	a.backoff.Succeeded()
	a.flaps = 0
	return max(a.nextWait(random), untilLasted)
}

func (h *state) lasting() time.Duration {
	return min(max(5*h.attempts.backoff.Base, SettleTime), LastingTime)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

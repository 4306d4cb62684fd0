package health

import (
	"cmp"
	"time"
)

// A Verdict says whether an attempt has shown that this process can read the origin. It does not depend on what
// earlier attempts have brought, so the verdicts of two relays can be compared.
type Verdict int

const (
	// Undecided is an early end for a reason of this side, such as a failed commit or a mapping.
	Undecided Verdict = iota
	// Accepted is a stream that has stood for SettleTime or until a timeout, a response with Progress, or a
	// connection that worked until this side ended it.
	Accepted
	// Refused is an attempt without a connection, a failed poll, or a stream that the origin has ended or
	// answered with an error within SettleTime.
	Refused
)

// Judge takes the error that has ended an attempt, and whether that came from the origin. It is called before Ended.
// cause is the provider's own error if it has sent one.
func (m *Monitor) Judge(err error, isFromOrigin bool) (_ Verdict, cause error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.judge(time.Now(), err, isFromOrigin), cmp.Or(m.state.link.suspicion, err)
}

func (h *state) judge(now time.Time, err error, isFromOrigin bool) Verdict {
	l := &h.link
	isStream := !l.opened.IsZero() && h.Poll == 0
	hasStood := now.Sub(l.opened)+l.awaited >= SettleTime
	wasServed := hasStood || isIdleTimeout(err) || l.progress != NoProgress
	switch {
	case h.isIdle: // providers close connections without subscriptions
		return Undecided
	case l.suspicion != nil && l.suspected.Sub(l.opened) < SettleTime:
		return Refused
	case isStream && wasServed:
		return Accepted
	case isFromOrigin:
		return Refused
	case l.worked: // as when a message asks for a new connection
		return Accepted
	}
	return Undecided
}

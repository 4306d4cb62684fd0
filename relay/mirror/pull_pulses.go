package mirror

import (
	"encoding/json"
	"errors"
	"time"

	"freshet/relay/internal/replication"
)

const (
	// longestTransit is how long a request is assumed to travel at most. Without such a limit, a link that
	// delays everything from its first byte would look like a prompt one.
	longestTransit = time.Second
	// clockDrift is by which part of the elapsed time two clocks can diverge.
	clockDrift = 5000
	// A pulse is late if it travels longer than lateAfter. Only a new request tells a slow link from a
	// clock that has stood still, so a stream is replaced when its pulses have been late for latePatience.
	lateAfter    = time.Second
	latePatience = 10 * time.Second
	// longestInterval is far above what any relay allows, and keeps the arithmetic from overflowing.
	longestInterval = time.Hour
)

var (
	errLate  = errors.New("the upstream's pulses arrive late")
	errPulse = errors.New("malformed pulse frame")
)

// A pulseClock converts the times of one stream's pulses to the mirror's clock.
type pulseClock struct {
	origin    time.Time // the latest moment at which the request can have arrived
	adjusted  time.Time // when origin was last allowed to drift
	lateSince time.Time // zero = the last pulse came in time
}

func newPulseClock(requested, responded time.Time) *pulseClock {
	c := &pulseClock{origin: requested.Add(longestTransit), adjusted: responded}
	if responded.Before(c.origin) {
		c.origin = responded
	}
	return c
}

// convert returns the time of a pulse that arrives now.
func (c *pulseClock) convert(p replication.Pulse, now time.Time) (time.Time, error) {
	c.origin, c.adjusted = c.origin.Add(now.Sub(c.adjusted)/clockDrift), now
	transit := now.Sub(c.origin) - time.Duration(p.Sent)*time.Millisecond
	if transit < 0 {
		c.origin, transit = c.origin.Add(transit), 0
	}
	switch {
	case transit <= lateAfter:
		c.lateSince = time.Time{}
	case c.lateSince.IsZero():
		c.lateSince = now
	case now.Sub(c.lateSince) >= latePatience:
		return time.Time{}, errLate
	}
	// Counted back from now, so that it has the present wall clock even if that was set meanwhile.
	return now.Add(-transit - time.Duration(p.Sent-p.Time)*time.Millisecond), nil
}

func parsePulse(payload []byte) (p replication.Pulse, err error) {
	const longestStream = 1 << 40 // milliseconds: 35 years
	if err := json.Unmarshal(payload, &p); err != nil {
		return p, err
	}
	hasTimes := -longestStream < p.Time && p.Time <= p.Sent && p.Sent < longestStream
	if !hasTimes || p.Interval <= 0 || p.Interval > longestInterval.Milliseconds() {
		return p, errPulse
	}
	return p, nil
}

// readPulse passes a pulse on to the topic's streams.
func (p *pull) readPulse(payload []byte) error {
	pulse, err := parsePulse(payload)
	switch {
	case err != nil:
		return err
	case p.stream.clock == nil:
		return errOutOfOrder
	case !p.connected: // it is behind anyway
		return nil
	}
	at, err := p.stream.clock.convert(pulse, time.Now())
	if err != nil {
		return err
	}
	r := p.replica
	r.update(func() {
		interval := time.Duration(pulse.Interval) * time.Millisecond
		if !pulse.Behind || r.current.at.IsZero() {
			r.current = currency{at, interval}
		}
		r.mirror.topics.LogPulse(r.log, at, interval, pulse.Behind)
	})
	return nil
}

// Vouches reports whether a log is connected to an upstream that offers no pulses. The relay then sends
// pulses of its own, since nothing says that the log is behind.
func (m *Mirror) Vouches(log string) bool {
	_, connected := m.pullsWithoutPulses.Load(log)
	return connected
}

// Package relayclock tells the age of pulses, for "freshet tail" and "freshet bench -follow".
package relayclock

import (
	"net/http"
	"strconv"
	"time"
)

const (
	// pulseSlack is how much older than its interval a pulse may be.
	pulseSlack = 2 * time.Second
	// LatePatience is for how long pulses may arrive too old before the offset is checked. It doubles with
	// each check, at most maxDoublings times, until a pulse is in time.
	LatePatience = 30 * time.Second
	maxDoublings = 10
	// Two clocks can diverge by one part in clockDrift of the elapsed time.
	clockDrift = 5000
)

// A Clock tells the age of a relay's times, by the steps of "The age of a pulse" in the client
// protocol. It reads the wall clock, which goes on while the machine sleeps.
//
// Only a direct response, which no cache has stored, tells a slow link from a wrong offset. So late
// pulses call for a check: a new stream, or a segment with a URL of its own.
type Clock struct {
	Segment     time.Duration // 0 = the responses are whole streams
	RequestedAt time.Time     // of the latest request; the caller sets it

	offset    time.Duration // this clock minus the relay's
	offsetAt  time.Time     // zero = there is no offset yet
	isGuessed bool          // the offset rests on a cache's clock, or on this one
	isRough   bool          // the offset has made its own response old

	lateSince  time.Time // zero = the last pulse came in time
	needsCheck bool
	doublings  int // of LatePatience
}

// Slack returns the age above which a pulse is late. A cache may hold a segment until it is complete.
func (c *Clock) Slack() time.Duration { return pulseSlack + c.Segment }

// Open takes the time at which the relay began its response to the request of RequestedAt.
func (c *Clock) Open(began time.Time, header http.Header) {
	isDirect := c.Segment == 0 || c.needsCheck
	if c.needsCheck {
		c.doublings = min(c.doublings+1, maxDoublings)
	}
	if isDirect {
		c.ForgetDoubts()
	}

	isFirst := c.offsetAt.IsZero()
	isRefuted := isDirect && c.offset < c.RequestedAt.Sub(began)
	if !isFirst && !isRefuted {
		c.age(began)
		return
	}
	var stored time.Duration
	if !isDirect {
		stored, c.isGuessed = cacheAge(header, began)
	}
	c.estimate(began.Add(stored))
	c.isRough = c.age(began) > pulseSlack/2
}

// cacheAge returns for how long a cache has kept a response that the relay made at a time. That is a
// guess unless the Age header supports it.
func cacheAge(header http.Header, made time.Time) (age time.Duration, isGuess bool) {
	seconds, err := strconv.ParseUint(header.Get("Age"), 10, 31)
	stated := time.Duration(seconds) * time.Second
	age = stated
	if date, err := http.ParseTime(header.Get("Date")); err == nil {
		age = max(age, date.Sub(made))
	}
	return age, err != nil || age > stated+pulseSlack
}

// estimate chooses a new offset, from the time at which a response left the relay or the cache. Only
// this clock can tell which way a slow round trip was slow. If it is wrong, the way back counts as slow.
func (c *Clock) estimate(sent time.Time) {
	c.offsetAt = time.Now()
	least, most := c.RequestedAt.Sub(sent), c.offsetAt.Sub(sent)
	isAhead := least > 0 && !c.isGuessed
	isBehind := most < -pulseSlack
	if isAhead || isBehind {
		c.offset = min(least+pulseSlack, most)
	} else {
		c.offset = min(0, most)
	}
}

// age returns the age of a time that has just arrived. No message arrives before it is sent, so that
// may lower the offset.
func (c *Clock) age(sent time.Time) time.Duration {
	now := time.Now()
	drift := now.Sub(c.offsetAt) / clockDrift
	c.offset = min(c.offset+drift, now.Sub(sent))
	c.offsetAt = now
	return now.Sub(sent) - c.offset
}

// Pulse returns the age of a pulse that is proof up to the age bound, and decides on a check.
func (c *Clock) Pulse(sent time.Time, bound time.Duration) time.Duration {
	age := c.age(sent)
	if age <= c.Slack() {
		c.doublings = 0
		c.ForgetDoubts()
		return age
	}
	if c.lateSince.IsZero() {
		c.lateSince = time.Now()
	}
	patience := LatePatience << c.doublings
	switch {
	case c.isGuessed && age > bound: // a segment's first pulse can be an interval old
		patience = 0
	case c.isRough && c.Segment == 0:
		patience = 0
	case c.isRough:
		patience = bound // there may be stored segments to catch up on
	}
	c.needsCheck = time.Since(c.lateSince) >= patience
	return age
}

// NeedsCheck reports whether the next response must be a direct one.
func (c *Clock) NeedsCheck() bool { return c.needsCheck }

// Offset returns this clock minus the relay's.
func (c *Clock) Offset() time.Duration { return c.offset }

// ForgetDoubts takes the offset for right, until pulses are late again.
func (c *Clock) ForgetDoubts() {
	c.isGuessed, c.isRough, c.needsCheck = false, false, false
	c.lateSince = time.Time{}
}

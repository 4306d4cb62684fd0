//go:build linux

package crowd

import "time"

// forever is a time beyond any run.
var forever = time.Now().Add(100 * 365 * 24 * time.Hour)

// freshness measures for how long a viewer is stale. The wait for its first values does not count.
type freshness struct {
	until   time.Time     // when it becomes stale, or became so; zero = it has never been fresh
	longest time.Duration // of the stale periods that are over
}

// prove notes that the viewer is fresh until a time. A time in the past ends no stale period.
func (f *freshness) prove(now, until time.Time) {
	if until.After(now) {
		f.longest = max(f.longest, f.staleFor(now))
		f.until = until
	}
}

// doubt notes that the viewer is stale from now on.
func (f *freshness) doubt(now time.Time) {
	if f.until.After(now) {
		f.until = now
	}
}

// staleFor returns the length of the current stale period; 0 = there is none.
func (f *freshness) staleFor(now time.Time) time.Duration {
	if f.until.IsZero() {
		return 0
	}
	return max(0, now.Sub(f.until))
}

// A clock translates a relay's times into this machine's, so that a pulse that has waited in a buffer counts as old.
type clock struct {
	offset  time.Duration // this clock minus the relay's
	isKnown bool
}

// open takes the time of a response. It was made after its request, which refutes a lower offset.
func (c *clock) open(requestedAt, made, now time.Time) {
	if !c.isKnown || c.offset < requestedAt.Sub(made) {
		c.offset, c.isKnown = now.Sub(made), true
	}
}

// local returns when a message that has just arrived was sent. None arrives before that, which refutes a higher offset.
func (c *clock) local(sent, now time.Time) time.Time {
	c.offset = min(c.offset, now.Sub(sent))
	return sent.Add(c.offset)
}

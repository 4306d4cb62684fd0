//go:build linux

package crowd

import "time"

// forever is a time beyond any run.
var forever = time.Now().Add(100 * 365 * 24 * time.Hour)

// freshness measures for how long a viewer is stale. The wait for its first values does not count.
type freshness struct {
	until   time.Time     // when it becomes stale, or became so; zero = it has been neither yet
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

// mark is doubt for a viewer that has a stream. It counts even if the viewer has never been fresh.
func (f *freshness) mark(now time.Time) {
	if f.until.IsZero() {
		f.until = now
	}
	f.doubt(now)
}

// staleFor returns the length of the current stale period; 0 = there is none.
func (f *freshness) staleFor(now time.Time) time.Duration {
	if f.until.IsZero() {
		return 0
	}
	return max(0, now.Sub(f.until))
}

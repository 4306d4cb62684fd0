package ringbuf

import "time"

// MarkSkip is MarkSkipAt for the present.
func (r *Ring) MarkSkip() { r.MarkSkipAt(time.Now()) }

// MarkSkipAt notes that the events before the oldest one were skipped, so other copies of the log may retain them.
// None of them was committed after that time.
func (r *Ring) MarkSkipAt(at time.Time) { r.skippedAt.Store(max(1, at.UnixMilli())) }

// FollowsSkip reports whether a skip was marked, and no event was evicted since. After an eviction the ring
// would not have the skipped events anyway.
func (r *Ring) FollowsSkip() bool { return r.skippedAt.Load() != 0 }

// SkippedAt returns the time of MarkSkipAt, to the millisecond. Unless the ring FollowsSkip, it is Unix time 0.
func (r *Ring) SkippedAt() time.Time { return time.UnixMilli(r.skippedAt.Load()) }

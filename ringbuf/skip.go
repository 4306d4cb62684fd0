package ringbuf

// MarkSkip notes that the events before the oldest one were skipped, so other copies of the log may retain them.
func (r *Ring) MarkSkip() { r.followsSkip.Store(true) }

// FollowsSkip reports whether MarkSkip was called, and no event was evicted since. After an eviction the ring
// would not have the skipped events anyway.
func (r *Ring) FollowsSkip() bool { return r.followsSkip.Load() }

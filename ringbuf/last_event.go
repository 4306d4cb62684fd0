package ringbuf

import "time"

// LastEvent returns the commit time of the newest event of a publisher or a feed, evicted or not.
// Control events and expiries do not count. It is zero if the ring knows of none.
func (r *Ring) LastEvent() time.Time {
	ms := r.lastEvent.Load()
	if ms <= 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}

// SetLastEvent replaces LastEvent by that of the ring that this one copies.
func (r *Ring) SetLastEvent(commit time.Time) { r.lastEvent.Store(commit.UnixMilli()) }

// restoreLastEvent takes LastEvent from a checkpoint, or else from its values. The caller holds mu.
func (r *Ring) restoreLastEvent(c *Checkpoint) {
	last := max(r.lastEvent.Load(), c.LastEvent)
	for i := 0; i < len(c.Events) && c.LastEvent == 0; i++ {
		if e := &c.Events[i]; HeaderOf(e.Body).Op != OpRemove {
			last = max(last, e.Commit.UnixMilli())
		}
	}
	r.lastEvent.Store(last)
}

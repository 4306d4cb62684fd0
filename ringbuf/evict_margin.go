package ringbuf

import "time"

// NearsEviction reports whether the events after c take more than half of a limit, or some are evicted.
// Their size is estimated from the log's average.
func (r *Ring) NearsEviction(c Cursor, now time.Time) bool {
	limits, events, kept := r.Limits(), int(r.Lag(c)), r.Len()
	switch {
	case events == 0:
		return false
	case events > kept:
		return true
	case limits.Events > 0 && events > limits.Events/2:
		return true
	case limits.Bytes > 0 && r.LogBytes()/kept*events > limits.Bytes/2:
		return true
	}
	return limits.Age > 0 && c.Seq() < r.Since(now.Add(-limits.Age/2)).Seq()
}

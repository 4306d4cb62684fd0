package topic

import "time"

// overdueAfter is below the lag at which the live topics beside a backlog would be marked.
const overdueAfter = 2 * time.Second

// IsBacklog reports whether the stream's next bytes may yield to the live topics of the mirror's connection.
// Only the caller of Next may call it.
func (d *deflatedReplica) IsBacklog() bool { return d.reader.isBacklog() }

// isBacklog reports whether a mirror waits for overdue events of a topic without keys, and would lose
// none by waiting longer.
func (r *reader) isBacklog() bool {
	if r.sub == nil { // the stream is ending
		return false
	}
	at := r.sub.cursor
	isOpening := r.replica.copy != nil || !r.replica.hasStatus
	keepsShare := isOpening || r.ring.HasKeys() || r.replica.race.hasOwnShare
	if keepsShare || r.ring.Lag(at) == 0 {
		return false
	}
	next, _, ok := r.ring.Step(&at)
	now := time.Now()
	return ok && now.Sub(next.Commit) > overdueAfter && !r.ring.NearsEviction(r.sub.cursor, now)
}

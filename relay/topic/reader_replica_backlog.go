package topic

import "time"

// overdueAfter is below the lag at which the live topics beside a backlog would be marked.
const overdueAfter = 2 * time.Second

// IsBacklog reports whether the stream's next bytes may yield to the live topics of the mirror's connection.
// Only the caller of Next may call it.
func (d *deflatedReplica) IsBacklog() bool { return d.reader.backlogWait() > 0 }

// backlogWait returns how long a mirror has waited for overdue events of a topic without keys, if it
// would lose none by waiting longer. Otherwise it returns 0.
func (r *reader) backlogWait() time.Duration {
	if r.sub == nil { // the stream is ending
		return 0
	}
	at := r.sub.cursor
	isOpening := r.replica.copy != nil || !r.replica.hasStatus
	keepsShare := isOpening || r.ring.HasKeys() || r.replica.race.hasOwnShare
	if keepsShare || r.ring.Lag(at) == 0 {
		return 0
	}
	next, _, ok := r.ring.Step(&at)
	now := time.Now()
	wait := now.Sub(next.Commit)
	if !ok || wait <= overdueAfter || r.ring.NearsEviction(r.sub.cursor, now) {
		return 0
	}
	return wait
}

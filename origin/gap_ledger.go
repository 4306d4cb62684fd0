package origin

import "time"

const (
	maxNamed     = 100_000         // topics that a pull remembers for one purpose
	backlogPause = time.Second     // a pull that has waited so long for messages, in sum, has read the backlog
	gapInterval  = 3 * time.Second // within a connection, between two gaps of a topic without an event in between
)

// A hole is a place in the origin's stream where events are missing. The ids are those for Sink.Gap.
type hole struct {
	lastEventID string
	oldestID    string
	reason      gapReason // "" = nothing is lost, and the gap only sets or clears a mark
	effect      gapEffect
}

// A gapEffect says what a gap means for its topic's state. All but the first need a gapStore.
type gapEffect int

const (
	outdatesAll gapEffect = iota
	outdatesNone
	lacksKeys
	completes
)

// losses says which topics a pull still owes a gap. It has no I/O and no clock. Which topics end with a gap
// in the long run, only their logs know; see Index.
type losses struct {
	// round counts the reads from the origin. A gap covers all losses of the round in which it is committed.
	round  uint64
	gapped map[string]uint64 // topics without an event since this pull's last gap in them, and its round
	open   recent[struct{}]  // topics with events since the last gap in all; with an Index, only during a backlog
	listed bool              // open is complete, so the Index need not be asked

	backlog hole          // the one whose backlog is being read; zero = none
	waited  time.Duration // for messages, since that hole

	repeats repeatedGaps
}

// repeatedGaps are owed to topics that ended with a gap when another loss came.
type repeatedGaps struct {
	owed    map[string]owedGap // by topic; "" = all
	dueAt   time.Time
	lastGap time.Time // of this connection
}

type owedGap struct {
	hole
	round uint64
}

func newLosses() losses {
	return losses{gapped: map[string]uint64{}, open: newRecent[struct{}](maxNamed)}
}

// beginConnection lets the connection's first loss be told at once. The backoff bounds the rate of those.
func (l *losses) beginConnection() {
	l.round++
	l.repeats.lastGap, l.repeats.dueAt = time.Time{}, time.Time{}
}

func (l *losses) beginRound() { l.round++ }

func (l *losses) isGapped(topic string) bool {
	_, isGapped := l.gapped[topic]
	return isGapped
}

// noteGap is called when a topic has got a gap.
func (l *losses) noteGap(now time.Time, topic string) {
	l.gapped[topic], l.repeats.lastGap = l.round, now
	l.open.remove(topic)
	delete(l.repeats.owed, topic)
}

func (l *losses) noteEvent(topic string) { delete(l.gapped, topic) }

// forget is called when a topic has ended.
func (l *losses) forget(topic string) {
	delete(l.gapped, topic)
	delete(l.repeats.owed, topic)
	l.open.remove(topic)
}

// oweRepeat is called after a loss in a topic, or with "" in all, when those that did not end with a gap
// have one. The others get theirs at dueAt, or with those that are owed already.
func (l *losses) oweRepeat(topic string, h hole, dueAt time.Time) {
	r := &l.repeats
	if topic != "" && !l.lacks(topic, l.round) {
		return
	}
	if len(r.owed) == 0 {
		r.owed, r.dueAt = map[string]owedGap{}, dueAt
	}
	r.owed[topic] = owedGap{h, l.round}
}

// lacks reports whether a topic has had neither a gap nor an event since a loss in that round.
func (l *losses) lacks(topic string, round uint64) bool {
	if last, isGapped := l.gapped[topic]; isGapped {
		return last < round
	}
	_, hasEvents := l.open.get(topic)
	return !hasEvents
}

// owedBeforeEvent returns the gap that a topic's next event needs before it.
func (l *losses) owedBeforeEvent(topic string) (_ hole, isOwed bool) {
	if owed, isOwed := l.repeats.owed[topic]; isOwed {
		return owed.hole, true
	}
	if owed, isOwed := l.repeats.owed[""]; isOwed {
		return owed.hole, l.lacks(topic, owed.round)
	}
	return l.backlog, l.backlog.reason != "" && l.lacks(topic, 0)
}

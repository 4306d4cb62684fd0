package agree

import (
	linked "container/list"
	"time"
)

// When a relay comes or goes, most topics need a new owner or standby. If all began at once, their
// messages and copies would hold up the few that somebody is using. So only a topic in use begins at
// once. The others take turns, and so do all moves that nothing forces. A turn lasts until the topic has
// two copies again. What another relay asks is always answered at once: that relay has taken the turn.
//
// The turns share a window, which works like TCP's. It grows while they end in time and shrinks when
// they do not, whether a link or a processor is the limit. So the queues stay short, and a long round
// trip does not slow the repair down.
//
// If the standby has the log already, a turn says nothing about the path's bandwidth. So copies of whole logs
// have a second window. A topic that needs such a copy while that window is full goes back into the queue.

const (
	minWindow = 64 << 10 // bytes of logs; one topic may exceed it
	maxWindow = 32 << 20
	turnCost  = 512 // bytes that count for a turn's messages

	allowedQueue = 400 * time.Millisecond // queueing delay up to which a copy counts as in time
	turnPatience = 5 * time.Second        // then a turn without progress is given to the next topic
	turnsPerCall = 256
)

// turns has the topics whose turn it is, and those that wait.
type turns struct {
	active map[*topic]*turn
	byAge  linked.List // of *turn, by renewed
	all    window      // of those active
	copies window      // of those that copy a whole log

	// queues are served in the order of their names. An entry is outdated unless its topic's waitsIn
	// names that queue.
	queues  [idleQueue][]*topic
	waiting int
}

// A window limits the bytes of turns.
type window struct{ used, size int }

func (w *window) hasRoom() bool { return w.used < max(w.size, minWindow) }

func (w *window) resize(by int) { w.size = min(max(w.size, minWindow)+by, maxWindow) }

type turn struct {
	topic   *topic
	isCopy  bool // it counts in turns.copies
	bytes   int
	began   instant
	renewed instant // when it began, or when a long message last made progress
	place   *linked.Element
}

// SetDistance sets a function that returns the recent minimum round-trip time to a relay, or 0 if it is unknown.
func (r *Relay) SetDistance(f func(peer string) time.Duration) { r.shortestTrip = f }

// isInUse reports whether a subscriber, a feed, a publisher or another relay is waiting for the topic here.
// Followers do not count, since a relay goes on following for a while after it has stood by.
func (r *Relay) isInUse(t *topic) bool {
	if t.own != nil && t.awaitsCommit() {
		return true
	}
	isHeld := t.open || t.pinned || t.want != nil
	requests := len(t.waiting) + len(t.resumes) + len(t.awaitOwner) + len(t.wants) + len(t.unmerged)
	return isHeld || requests > 0 || r.owesAnswers(t)
}

// awaitsCommit reports whether an owner has something that its standby must acknowledge.
func (t *topic) awaitsCommit() bool {
	return t.own.forceAppend || len(t.own.pending) > 0 || !t.atRest()
}

// lacksCopy reports whether the topic lacks an owner or a second copy, as far as this relay knows.
func (r *Relay) lacksCopy(t *topic) bool {
	switch t.role {
	case owner:
		return !t.safe()
	case follower:
		return !t.empty() && !t.up.live
	case standby:
		return !t.standby.synced
	}
	return true
}

// mayRepair reports whether the topic may look for an owner or a standby now. If not, it is reconciled
// when its turn has come.
func (r *Relay) mayRepair(t *topic) bool {
	if len(r.peers) == 1 { // that takes no message
		return true
	}
	if !r.isInUse(t) {
		return r.takeTurn(t)
	}
	if r.list.unreviewed+r.turns.waiting > 0 && !t.hasTurn { // the others leave room for it
		r.beginTurn(t)
	}
	return true
}

// takeTurn reports whether it is the topic's turn. If not, it is reconciled when that has come.
func (r *Relay) takeTurn(t *topic) bool {
	switch {
	case t.hasTurn:
	case r.hasRoomForTurn():
		r.beginTurn(t)
	default:
		r.turns.enqueue(t, r.queueFor(t))
	}
	return t.hasTurn
}

func (r *Relay) hasRoomForTurn() bool {
	return r.turns.all.hasRoom() && len(r.turns.active) < r.cfg.Moves
}

func (r *Relay) beginTurn(t *topic) {
	ts := &r.turns
	ts.leaveQueue(t)
	x := &turn{topic: t, bytes: turnCost + t.target().weight(), began: r.now, renewed: r.now}
	x.place = ts.byAge.PushBack(x)
	put(&ts.active, t, x)
	ts.all.used += x.bytes
	t.hasTurn = true
}

// mayCopy reports whether the log may be sent now to a standby whose own log ends at head. If not, it ends the
// topic's turn.
func (r *Relay) mayCopy(t *topic, spans Lineage, head uint64) bool {
	ts, l := &r.turns, t.target()
	if !t.hasTurn || ts.active[t].isCopy {
		return true
	}
	shared, _ := common(l.spans, l.head(), spans, head)
	hasMost := shared > l.base+uint64(l.kept()/2) || shared == l.head()
	if hasMost {
		return true
	}
	if !ts.copies.hasRoom() && !r.isInUse(t) {
		ts.all.size = min(ts.all.size, ts.copies.size)
		ts.end(t)
		return false
	}
	ts.active[t].isCopy = true
	ts.copies.used += ts.active[t].bytes
	return true
}

// renewTurn notes that the topic's turn, if it has one, is making progress.
func (r *Relay) renewTurn(t *topic) {
	if t.hasTurn {
		x := r.turns.active[t]
		x.renewed = r.now
		r.turns.byAge.MoveToBack(x.place)
	}
}

// finishTurn ends the turn of a topic that needs nothing more, and adjusts the window.
func (r *Relay) finishTurn(t *topic) {
	if !t.hasTurn || r.lacksCopy(t) {
		return
	}
	ts := &r.turns
	x := ts.active[t]
	switch {
	case r.wasLate(x):
		ts.resize(x, -x.bytes/2)
	case ts.waiting > 0 && r.now.After(x.began):
		ts.resize(x, x.bytes/2)
	}
	ts.end(t)
}

// wasLate reports whether a turn that ends now has waited in queues. A copy to the standby tells best,
// since it takes two round trips to one relay. A takeover waits for all relays.
func (r *Relay) wasLate(x *turn) bool {
	if o := x.topic.own; o != nil && o.standby != "" && !o.enlistedAt.Before(x.began) {
		return r.now.Sub(o.enlistedAt) > allowedQueue+answerTrips*r.shortestTripTo(o.standby)
	}
	took := r.now.Sub(x.began)
	if took <= r.cfg.Silence {
		return false
	}
	var farthest time.Duration
	for _, m := range r.members(false) {
		farthest = max(farthest, r.shortestTripTo(m.Name))
	}
	return took > r.cfg.Silence+answerTrips*farthest
}

func (r *Relay) shortestTripTo(name string) time.Duration {
	if r.shortestTrip == nil || name == r.cfg.Name {
		return 0
	}
	if p := r.peers[name]; p != nil && p.via != "" {
		return r.distance(name)
	}
	return min(r.shortestTrip(name), maxDistance)
}

// turnsDue returns when giveTurns has something to do; zero: never.
func (r *Relay) turnsDue() instant {
	switch {
	case r.turns.waiting == 0:
		return 0
	case r.hasRoomForTurn():
		return r.now
	}
	return r.turns.oldest().renewed.Add(turnPatience)
}

// giveTurns lets waiting topics begin, as far as the window allows.
func (r *Relay) giveTurns() {
	ts := &r.turns
	for n := 0; ts.waiting > 0 && n < turnsPerCall; n++ {
		if r.hasRoomForTurn() {
			r.reconcile(ts.next())
			continue
		}
		x := ts.oldest()
		if r.now.Sub(x.renewed) < turnPatience {
			return
		}
		ts.resize(x, -x.bytes)
		ts.end(x.topic)
	}
}

func (ts *turns) oldest() *turn { return ts.byAge.Front().Value.(*turn) }

// resize changes the windows in which a turn counts.
func (ts *turns) resize(x *turn, by int) {
	ts.all.resize(by)
	if x.isCopy {
		ts.copies.resize(by)
	}
}

// end ends the topic's turn, if it has one.
func (ts *turns) end(t *topic) {
	if !t.hasTurn {
		return
	}
	x := ts.active[t]
	ts.byAge.Remove(x.place)
	ts.all.used -= x.bytes
	if x.isCopy {
		ts.copies.used -= x.bytes
	}
	delete(ts.active, t)
	t.hasTurn = false
}

package agree

import (
	"maps"
	"time"
)

// forget drops a topic that nobody has used for a while. A follower drops it only if its parent has all of it, an owner only if nothing
// was published for long.
func (r *Relay) forget(t *topic) {
	r.trackUse(t)
	if t.watched() { // this may be the last call until that ends
		t.idle = 0
		return
	}
	if t.idle.IsZero() {
		t.idle = r.now
	}
	switch {
	case r.busy(t):
		t.idle = r.now
	case t.role == follower && r.hasLent(t):
		r.in(t, r.cfg.Linger)
	case t.role == follower:
		r.forgetFollowed(t)
	case t.role == owner:
		r.forgetOwned(t)
	default:
		t.idle = r.now
	}
}

// busy says that somebody needs the topic, here or at a relay that follows from here, or publishes to it here.
func (r *Relay) busy(t *topic) bool {
	return t.wanted() || r.owesAnswers(t) || len(t.unmerged) > 0
}

// atRest says that everything in an owned topic is committed and shown.
func (t *topic) atRest() bool {
	return t.staged == nil && t.log.visible == t.log.head()
}

func (r *Relay) forgetFollowed(t *topic) {
	if !t.empty() && !(t.up.live && t.staged == nil && t.log.visible == t.log.head()) {
		t.idle = r.now
		return
	}
	linger := r.cfg.Linger
	if t.empty() && t.outbox.sent.IsZero() { // it is empty, and nobody here has published to it
		linger = 0
	}
	if left := t.idle.Add(linger).Sub(r.now); left > 0 {
		r.in(t, left)
		return
	}
	if !t.empty() { // the parent must confirm that it has all: this relay may have been paused
		if u := &t.up; r.now.Sub(u.leaving) >= r.cfg.Silence {
			u.leaving = r.now
			r.send(u.parent, Unfollow{Topic(t.name)})
			r.in(t, r.cfg.Silence)
		}
		return
	}
	if t.up.parent != "" {
		r.send(t.up.parent, Unfollow{Topic(t.name)})
	}
	r.drop(t)
}

func (r *Relay) onReleased(t *topic, from string) {
	if t.role == follower && !t.wanted() && t.up.parent == from && !t.up.leaving.IsZero() && t.staged == nil &&
		!r.owesAnswers(t) {
		r.drop(t)
	} else if t.role == follower && t.up.parent == from && !t.up.leaving.IsZero() {
		t.up = upstream{} // the topic is wanted again, and the parent does not send it any more
	}
}

// forgetOwned drops a topic for the whole cluster when its time is up.
func (r *Relay) forgetOwned(t *topic) {
	if !t.atRest() {
		t.idle = r.now
		return
	}
	until := r.keepUntil(t)
	if t.own.standby != "" { // a new standby needs a moment to say that it wants the topic
		until = max(until, t.own.standbySince.Add(2*r.cfg.Silence))
	}
	if until.After(r.now) {
		r.at(t, until)
		return
	}
	r.forgetForAll(t)
}

// keepUntil returns when an owner drops a topic that nobody wants: an empty one at once, an ended
// one when its end need not be known any longer, others when they have not been used for long.
func (r *Relay) keepUntil(t *topic) instant {
	switch {
	case t.hasEnded():
		return r.when(t.ended().time()).Add(r.knownFor(t, t.ended()))
	case t.empty():
		return max(t.own.announcedAt.Add(2*r.cfg.Silence), r.keepEmptyUntil(t), r.restUntil(t))
	}
	return t.lastUse.Add(r.idleFor(t))
}

// forgetForAll drops an owned topic here and at the standby. It has no followers any more.
func (r *Relay) forgetForAll(t *topic) {
	if o := t.own; o.standby != "" {
		r.send(o.standby, Forgotten{Topic(t.name), o.epoch})
	}
	r.decide(Ownership{t.name, false, 0})
	r.noteForgotten(t)
	r.drop(t)
}

// onForgotten drops the standby's copy, or looks for another owner if somebody needs the topic here. If the message is lost, the standby
// takes the topic over, and drops it later by itself.
func (r *Relay) onForgotten(t *topic, from string, m Forgotten) {
	switch {
	case t.role != standby || t.standby.owner != from || t.standby.epoch != m.Epoch:
	case r.busy(t):
		r.leaveStandby(t)
		t.unlearnOwner(from)
	default:
		r.noteForgotten(t)
		r.drop(t)
	}
}

// drop forgets a topic, except for its promise.
func (r *Relay) drop(t *topic) {
	if t.opened {
		r.decide(Forget{t.name})
	}
	delete(r.topics, t.name)
	r.list.remove(t)
	r.turns.end(t)
	r.turns.leaveQueue(t)
	delete(r.backfills, t.name)
	delete(r.skipping, t.name)
	delete(r.placements, t.name)
	if r.absence != nil {
		delete(r.absence.logs, t.name)
	}
	r.closeAccount(t)
	r.victims.remove(t)
	if t.recorded != nil && !t.recorded.listed {
		r.unrecorded = append(r.unrecorded, t.name)
	}
	r.counted = max(r.counted, t.outbox.counted)
	if t.filled {
		r.filled--
	}
	r.keys -= int(t.keys)
	if t.promise.epoch != 0 && (len(r.promises) < mostPromises || !t.empty()) {
		r.promises[t.name] = keptPromise{t.promise, r.now}
		r.sweepPromises()
	}
}

// Promises of dropped topics are kept for an hour, or for a minute if there are more than manyPromises. From mostPromises on, those of empty
// topics are not kept.
const (
	promiseAge   = time.Hour
	manyPromises = 1 << 16
	mostPromises = 1 << 18
)

type keptPromise struct {
	promise
	since instant
}

// sweepPromises drops old promises. After an hour, gossip has long dropped a relay that is paused. After a minute, every candidate has
// become the owner or given up.
func (r *Relay) sweepPromises() {
	if r.now.Sub(r.swept) <= time.Minute {
		return
	}
	r.swept = r.now
	keep := promiseAge
	if len(r.promises) > manyPromises {
		keep = time.Minute
	}
	maps.DeleteFunc(r.promises, func(_ string, p keptPromise) bool { return r.now.Sub(p.since) > keep })
}

// Trim evicts a topic's events up to a sequence, because this process has no memory for them.
func (r *Relay) Trim(now time.Time, name string, upTo uint64) {
	r.set(now)
	t := r.topics[name]
	if t == nil || t.staged != nil {
		return
	}
	t.log.evict(upTo)
	t.log.forget(now, r.cfg.KeyAge)
	r.decide(Trimmed{t.name})
	t.mark(r)
	r.flush()
}

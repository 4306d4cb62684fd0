package agree

import (
	"slices"
	"time"
)

// The order of relays cannot know which of them can read a feed. So the owner of a log can overrule it. Nothing of
// that is sent or stored, and takeovers still follow the order.
//
// An owner that keeps a log still has the first relay as its standby, so two owners meet there as always.

// Place hands a log that this relay owns to another relay, or with this relay's name keeps it here. That holds until
// the next call, or until the log has another owner. The log stays while the other relay cannot take it. Place has no
// effect while this relay may not own the log, as in a drain, and none on a topic's log.
func (r *Relay) Place(now time.Time, log, relay string) {
	r.set(now)
	t := r.topics[log]
	if t == nil || t.own == nil || !isInternal(log) {
		return
	}
	put(&r.placements, log, relay)
	r.reconcile(t)
	r.flush()
}

// destination returns the relay that is to own a topic which this relay owns now; empty: none may.
func (r *Relay) destination(t *topic) string {
	chosen, isPlaced := r.placements[t.name]
	switch {
	case !isPlaced || !slices.Contains(r.possibleOwners(t), r.cfg.Name):
		return r.first(t)
	case r.reachable(chosen) && slices.Contains(r.possibleOwners(t), chosen):
		return chosen
	}
	return r.cfg.Name
}

// dueStandby returns the relay that an owner must enlist: the one that gets the topic next, or else the first.
// If that is this relay, any standby will do.
func (r *Relay) dueStandby(t *topic) string {
	if to := r.destination(t); to != r.cfg.Name {
		return to
	}
	return r.first(t)
}

// fenceKeeper tells the owner for which this relay has stood by that another has won. A topic's owner learns that when
// it hands over. One that keeps a quiet feed's log sends nothing, and would go on reading the origin.
func (r *Relay) fenceKeeper(t *topic, winner string, epoch uint64) {
	if isInternal(t.name) {
		r.send(t.standby.owner, Refuse{Topic: Topic(t.name), Epoch: t.standby.epoch, Owner: winner, OwnerEpoch: epoch})
	}
}

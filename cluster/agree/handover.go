package agree

import (
	"slices"
	"time"
)

// To move a topic, the owner makes the relay that should own it its standby (see replaceStandby). When that has the complete log, they
// change roles.
//
//	owner ──seal──► standby      the owner appends nothing more, and the standby has all
//	      ◄─owned──               the standby owns the topic in a new epoch, and looks for a standby

// handOver gives the topic to the standby if that should own it. A relay that leaves gives it to any standby that may own it: that is
// quick, and the new owner has time to find the right one.
func (r *Relay) handOver(t *topic) {
	o := t.own
	to := r.destination(t)
	if !r.self().State.Active() && slices.Contains(r.possibleOwners(t), o.standby) {
		to = o.standby
	}
	if to == "" || to != o.standby || !o.synced || o.confirmed != o.epoch {
		return
	}
	if left := r.settleTime(to, o.began); left > 0 {
		r.in(t, left)
		return
	}
	isUrgent := !r.self().State.Active() && r.isInUse(t)
	if !isUrgent && !r.takeTurn(t) {
		return
	}
	t.role, o.sealed = sealed, r.now
	r.send(to, Seal{Topic(t.name), o.epoch, r.unusedFor(t)})
	r.at(t, r.now.Add(r.cfg.Silence))
}

// settleTime returns how long to wait before a relay is given a topic. It may have joined a moment ago, or this relay may have what it
// would give only since a moment, and others may know better. A relay that leaves does not wait.
func (r *Relay) settleTime(name string, since instant) time.Duration {
	if !r.self().State.Active() {
		return 0
	}
	if joined := r.peers[name].since; joined.After(since) {
		since = joined
	}
	return since.Add(r.cfg.Settle).Sub(r.now)
}

func (r *Relay) onSeal(t *topic, from string, m Seal) {
	r.sawEpoch(t, m.Epoch)
	if s := t.standby; t.role != standby || s.owner != from || s.epoch != m.Epoch || !s.synced || !r.self().State.Active() {
		r.send(from, Refuse{Topic: Topic(t.name), Epoch: m.Epoch})
		return
	}
	r.noteUse(t, m.unusedFor)
	epoch := r.drawEpoch(t)
	r.send(from, Owned{Topic(t.name), epoch, m.Epoch})
	r.becomeOwner(t, epoch, "move")
}

func (r *Relay) onOwned(t *topic, from string, m Owned) {
	r.sawEpoch(t, m.Epoch)
	if t.role == sealed && m.Seal == t.own.epoch {
		r.stepDown(t, from, m.Epoch, "moved")
	}
}

// reopen makes a sealed owner the owner again if the standby does not answer. Its new epoch is higher than the sealed one.
func (r *Relay) reopen(t *topic) {
	o := t.own
	if due := o.sealed.Add(r.cfg.Silence + r.distance(o.standby)); due.After(r.now) {
		r.at(t, due)
		return
	}
	t.role = owner
	r.failStandby(t)
	r.ensureStandby(t)
}

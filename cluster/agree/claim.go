package agree

import "time"

// promise is what a relay has promised: to refuse every owner whose epoch is not based on this one or a later one.
type promise struct {
	epoch  uint64
	to     string
	before *promise // counts again if this one is waived; nil: there is none
}

// waived returns what is left of a relay's promises when a candidate has given up.
func (p promise) waived(to string, epoch uint64) promise {
	if p.before != nil {
		p.before = p.before.waived(to, epoch).lasting(p.epoch)
	}
	switch {
	case p.to != to || p.epoch > epoch:
		return p
	case p.before != nil:
		return *p.before
	}
	return promise{}
}

// lasting returns what still counts of a relay's promises when it gives a later one; nil: nothing does. An epoch contains the time when it
// was drawn.
func (p promise) lasting(later uint64) *promise {
	if p.epoch == 0 || (later-p.epoch)>>nonceBits > uint64(promiseAge/time.Second) {
		return nil
	}
	if p.before != nil {
		p.before = p.before.lasting(later)
	}
	return &p
}

// A claim says why a relay should own a topic. Claims are compared when two owners meet: after a partition, or when one was paused.
type claim struct {
	owner      string
	epoch      uint64 // the last one to which another relay agreed
	hasStandby bool   // it has a standby that answers
	outline
}

// beats says which of two owners stays: the one with the senior log, if the logs have nothing in common; else the one that has a standby,
// because an owner without one has committed less; else the one with the later epoch.
func (c claim) beats(o claim, now time.Time) bool {
	if c.isSeniorTo(o.outline, now) {
		return true
	}
	if o.isSeniorTo(c.outline, now) {
		return false
	}
	if c.hasStandby != o.hasStandby {
		return c.hasStandby
	}
	return c.epoch > o.epoch
}

// otherOwner returns an owner that this relay can reach, other than asks, which wants to own the topic. A relay that holds nothing of the
// topic may still be able to reach the owner that asks has missed: that counts, too.
func (r *Relay) otherOwner(t *topic, asks, missed string) (c claim, known bool) {
	c = claim{hasStandby: true, outline: t.target().outline()}
	switch {
	case t.role == owner || t.role == sealed:
		c.owner, c.epoch, c.hasStandby = r.cfg.Name, t.own.confirmed, t.own.backed
	case t.role == standby && r.reachable(t.standby.owner):
		c.owner, c.epoch = t.standby.owner, t.standby.epoch
	case t.role == follower && t.fed() && r.reachable(t.knownOwner):
		c.owner, c.epoch = t.knownOwner, t.knownEpoch
	case missed != r.cfg.Name && r.peers[missed] != nil && r.peers[missed].connected():
		c.owner = missed
	}
	return c, c.owner != "" && c.owner != asks
}

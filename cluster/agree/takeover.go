package agree

import (
	"maps"
	"slices"
	"time"
)

// candidateState is what a relay knows that wants to become the owner.
type candidateState struct {
	epoch     uint64
	until     instant // then it decides with the answers that it has
	asked     map[string]bool
	answers   map[string]Have
	compared  []Lineage // of all answers, also those that were set aside
	fetchFrom string    // whose log is being fetched; empty: the answers are not complete yet
	isPrefix  bool      // that log is only the beginning of the best one
}

// startTakeover makes this relay a candidate: it should own the topic, and knows of nobody who does.
func (r *Relay) startTakeover(t *topic) {
	if t.up.retry.After(r.now) {
		r.at(t, t.up.retry)
		return
	}
	if r.delayTakeover(t) {
		return
	}
	t.role, t.up, t.standby = candidate, upstream{}, standbyState{}
	r.inquireAll(t)
}

// inquireAll asks the other relays, under a new epoch.
func (r *Relay) inquireAll(t *topic) {
	t.cand = &candidateState{epoch: r.drawEpoch(t), asked: map[string]bool{}, answers: map[string]Have{}}
	for _, m := range r.members(false) {
		if m.Name != r.cfg.Name {
			r.inquire(t, m.Name)
		}
	}
	r.decideTakeover(t)
}

func (r *Relay) inquire(t *topic, name string) {
	c := t.cand
	wait := r.cfg.Inquiry + r.distance(name)
	c.asked[name], c.until = true, max(c.until, r.now.Add(wait))
	r.send(name, Inquire{Topic(t.name), c.epoch, t.knownOwner})
	r.at(t, c.until)
}

// onInquire gives a promise and says what is held here, or names an owner that can still be reached.
func (r *Relay) onInquire(t *topic, from string, m Inquire) {
	r.sawEpoch(t, m.Epoch)
	if c, known := r.otherOwner(t, from, m.Missed); known {
		r.send(from, Have{Topic: Topic(t.name), Epoch: m.Epoch, Owner: c.owner, OwnerEpoch: c.epoch})
		if t.own != nil { // it may have been paused, and not be the owner any more
			r.verify(t)
		}
		return
	}
	refuse := Refuse{Topic: Topic(t.name), Epoch: m.Epoch, Owner: t.promise.to, OwnerEpoch: t.promise.epoch}
	switch p := t.promise; {
	case t.role == candidate && !r.ranksBefore(t, from, r.cfg.Name):
		refuse.Owner, refuse.OwnerEpoch = r.cfg.Name, t.cand.epoch
		r.send(from, refuse)
		return
	case m.Epoch < p.epoch || m.Epoch == p.epoch && p.to != from:
		r.send(from, refuse)
		return
	}
	switch t.role {
	case standby: // its owner is dead, or is itself the candidate
		r.leaveStandby(t)
	case candidate:
		r.endCandidacy(t)
	case follower:
		if t.up.parent == from {
			t.up = upstream{}
		}
	}
	t.unlearnOwner(from)
	t.promise = promise{epoch: m.Epoch, to: from, before: t.promise.waived(from, m.Epoch).lasting(m.Epoch)}
	l := t.target()
	own := l.outline()
	r.send(from, Have{Topic: Topic(t.name), Epoch: m.Epoch, Lineage: own.spans, Head: own.head, ShortUpTo: l.shortUpTo(), birth: own.birth})
}

// ranksBefore says that relay a comes before b in the topic's order. Relays that may not own it come last.
func (r *Relay) ranksBefore(t *topic, a, b string) bool {
	for _, name := range r.possibleOwners(t) {
		switch name {
		case a:
			return true
		case b:
			return false
		}
	}
	return false
}

func (r *Relay) onHave(t *topic, from string, m Have) {
	c := t.cand
	if t.role != candidate || c.epoch != m.Epoch {
		if m.Owner == "" && t.own == nil { // too late: the sender need not keep its promise
			r.send(from, Waive{Topic(t.name), m.Epoch})
		}
		return
	}
	if m.Owner != "" && m.Owner != r.cfg.Name { // the owner lives: this relay follows it
		if t.knownOwner != m.Owner {
			t.knownOwner, t.knownEpoch = m.Owner, m.OwnerEpoch
		}
		if r.endCandidacy(t); !r.reachable(m.Owner) { // wait for a detour
			t.up.retry = r.now.Add(r.cfg.Pause)
		}
		return
	}
	if newest := m.Lineage.newest(); newest > c.epoch { // the next takeover would prefer that log to this relay's
		r.sawEpoch(t, newest)
		r.inquireAll(t)
		return
	}
	c.answers[from] = m
	c.compared = append(c.compared, m.Lineage)
	r.compareRestored(t, from, m.Lineage)
	r.decideTakeover(t)
}

func (r *Relay) onWaive(t *topic, from string, m Waive) {
	t.promise = t.promise.waived(from, m.Epoch)
}

// endCandidacy makes a candidate a follower, because another relay owns the topic, or because the takeover must begin again.
func (r *Relay) endCandidacy(t *topic) {
	for _, name := range slices.Sorted(maps.Keys(t.cand.answers)) {
		r.send(name, Waive{Topic(t.name), t.cand.epoch})
	}
	t.role, t.cand, t.up = follower, nil, upstream{skipRegional: true}
	r.announceOwner(t, t.knownOwner, t.knownEpoch)
}

// decideTakeover waits until all have answered or the time is up. Then it takes the best log, and fetches it if another relay has it.
func (r *Relay) decideTakeover(t *topic) {
	c := t.cand
	if c.fetchFrom != "" {
		if !r.reachable(c.fetchFrom) || !r.now.Before(c.until) {
			r.endCandidacy(t) // begin again with the other relays
			t.up.retry = r.now.Add(r.cfg.Pause)
			r.at(t, t.up.retry)
			return
		}
		r.at(t, c.until)
		return
	}
	if len(c.answers) == 0 && len(r.standbyChoices(t)) > 0 {
		return // this relay may be the one that is cut off: another must agree, or gossip must say that there is none
	}
	for name := range c.asked {
		if _, answered := c.answers[name]; !answered && r.reachable(name) && r.now.Before(c.until) {
			r.at(t, c.until)
			return
		}
	}
	l := t.target()
	top := claim{epoch: l.spans.newest(), outline: l.outline()}
	for _, name := range slices.Sorted(maps.Keys(c.answers)) {
		a := c.answers[name]
		other := claim{epoch: a.Lineage.newest(), outline: a.outline()}
		if other.beats(top, r.clock) || other.epoch == top.epoch && other.head > top.head {
			top, c.fetchFrom = other, name
		}
	}
	if older := t.olderEventsAt(c.answers[c.fetchFrom]); older != "" {
		c.fetchFrom, c.isPrefix = older, true
	}
	if c.fetchFrom == "" && t.holed() {
		c.fetchFrom = t.sameLogAt()
	}
	if len(top.spans) == 0 && r.now.Before(c.until) && len(r.members(false)) < len(r.members(true)) {
		r.at(t, c.until) // nobody knows the topic so far. A relay that cannot be reached now may know it
		return
	}
	if c.fetchFrom == "" {
		r.becomeOwner(t, c.epoch, "takeover")
		return
	}
	own := t.copyFrom()
	r.send(c.fetchFrom, Pull{Topic(t.name), c.epoch, own.spans, own.head})
	c.until = r.now.Add(r.answerTimeout() + r.distance(c.fetchFrom))
	r.at(t, c.until)
}

func (r *Relay) onPull(t *topic, from string, m Pull) {
	isPromised := t.promise.epoch == m.Epoch && t.promise.to == from
	if !isPromised || t.role != follower || r.withholdsRestored(t) {
		return
	}
	r.checkBeforeCopy(t, from, m.Lineage)
	l := t.target()
	c := l.copyFor(m.Lineage, m.Head, l.head())
	if t.damage != nil {
		t.damage.pulled = true
	}
	r.send(from, Pulled{Topic(t.name), m.Epoch, c})
}

func (r *Relay) onPulled(t *topic, from string, m Pulled) {
	if t.role != candidate || t.cand.epoch != m.Epoch || t.cand.fetchFrom != from {
		return
	}
	if r.rejects(t, from, t.target().fit(&m.Copy)) || t.repairsNothing(from, &m.Copy) { // choose again, as if the sender had no log
		t.cand.answers[from], t.cand.fetchFrom = Have{}, ""
		r.decideTakeover(t)
		return
	}
	r.checkCopy(t, from, &m.Copy)
	r.receive(t, m.Copy)
	hasHoles := r.inheritHoles(t, &m.Copy)
	if c := t.cand; c.isPrefix || hasHoles { // choose again, without that relay
		c.answers[from], c.fetchFrom, c.isPrefix = Have{}, "", false
		r.decideTakeover(t)
		return
	}
	r.becomeOwner(t, m.Epoch, "takeover")
}

// becomeOwner makes this relay the owner, in an epoch that it has drawn.
func (r *Relay) becomeOwner(t *topic, epoch uint64, reason string) {
	from, cand := t.knownOwner, t.cand // the last owner that is known, and the takeover; nil: the owner has handed the topic over
	t.role, t.cand, t.up, t.standby = owner, nil, upstream{}, standbyState{}
	t.knownOwner, t.knownEpoch, t.goal = "", 0, 0
	t.own = &ownerState{epoch: epoch, confirmed: epoch, fresh: true, told: epoch, began: r.now, standbySince: r.now}
	if cand == nil { // the previous owner agrees, and is alive
		t.own.backed, t.own.live = true, true
	} else if len(cand.answers) == 0 {
		t.own.missed = from
	}
	if cand != nil {
		t.own.beaten = cand.unrelatedTo(t.target())
		r.countTakeover(t)
		r.noteUse(t, 0)
	}
	l := t.target()
	t.rerouteUpTo = max(t.rerouteUpTo, l.head())
	l.begin(epoch)
	r.loadFeeds(t)
	r.dismissChildren(t) // they know another owner, and would offer that one their lost branches
	r.mergeOwn(t)
	r.decide(Notice{t.name, reason, from})
	r.decide(Ownership{t.name, true, epoch})
	r.announceOwner(t, r.cfg.Name, epoch)
	t.mark(r)
	r.ensureStandby(t)
}

// unrelatedTo returns the newest epochs of the compared logs that share no recent one with the winner.
func (c *candidateState) unrelatedTo(winner *Log) (epochs map[uint64]bool) {
	for _, spans := range c.compared {
		if _, isShared := common(spans.recent(), 0, winner.spans.recent(), 0); !isShared && len(spans) > 0 {
			put(&epochs, spans.newest(), true)
		}
	}
	return epochs
}

// stepDown gives the topic up to an owner with a better claim; if newOwner is empty, none is known yet. Events that the new owner lacks are
// offered to it, also those that nobody has seen.
func (r *Relay) stepDown(t *topic, newOwner string, epoch uint64, reason string) {
	r.dismissStandby(t, newOwner)
	for _, p := range t.own.pending {
		if p.to != r.cfg.Name {
			put(&t.awaitOwner, p.to, true)
		}
	}
	ending, derived := t.own.ending, t.own.derived
	t.role, t.up, t.feeds, t.early = follower, upstream{skipRegional: true}, nil, nil
	t.own = nil
	delete(r.placements, t.name)
	r.withdraw(t, derived)
	if ending != 0 { // the standby may not know it yet
		r.publishEnd(t, ending)
	}
	r.dismissChildren(t)
	r.sawEpoch(t, epoch)
	t.knownOwner, t.knownEpoch = newOwner, epoch
	r.announceOwner(t, t.knownOwner, t.knownEpoch)
	r.decide(Notice{t.name, reason, newOwner})
	r.decide(Ownership{t.name, false, 0})
}

// withdraw takes back what this relay appended as the owner and never committed. Nobody has seen that. It is published again at the new
// owner, under the same keys, because it may have been committed after all. If events of a lost branch were merged before, the new owner
// must have them first. Expiries and the results of snapshots are dropped: the new owner derives them anew, from its own state.
func (r *Relay) withdraw(t *topic, derived *derivations) {
	var again []submission
	for _, e := range t.cutUnseen(uint64(r.nonceFor(t))) {
		if !derived.includes(&e) && r.clock.Sub(time.UnixMilli(e.Commit)) < r.cfg.KeyAge {
			again = append(again, submission{entries: []Entry{e}, until: r.now.Add(r.cfg.Patience)})
		}
	}
	if l := t.target(); l.head() > l.visible {
		t.outbox.last = l.position(l.head())
	}
	t.outbox.resendWith(again)
}

// cutUnseen removes from the log's end what one process has appended and nobody has seen. It keeps events of a lost branch and those before
// them: the relay that brought them may be gone. They are offered to the next owner.
func (t *topic) cutUnseen(nonce uint64) []Entry {
	l := t.target()
	keep := l.head()
	for ; keep > l.visible && drawer(l.position(keep).Epoch) == drawer(nonce); keep-- {
		if e, _ := l.entry(keep); e.Merged && (len(e.Former) > 0 || !e.isExpiry()) {
			break
		}
	}
	return l.cut(keep)
}

// yieldToSenior makes an owner a candidate if another relay holds a senior log. It says whether that is so.
func (r *Relay) yieldToSenior(t *topic, other outline) bool {
	if t.role != owner || !other.isSeniorTo(t.target().outline(), r.clock) {
		return false
	}
	if t.own.beaten[other.spans.newest()] {
		return false
	}
	r.stepDown(t, "", 0, "met")
	r.startTakeover(t)
	return true
}

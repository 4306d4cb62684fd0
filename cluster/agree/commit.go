package agree

import "slices"

// ownerState is what an owner knows of its standby, and of those that wait for an answer.
type ownerState struct {
	epoch        uint64
	confirmed    uint64  // the last epoch to which another relay agreed; see Enlist.Base
	began        instant // when this relay became the owner
	contested    instant // when there last was reason to expect another owner: this one was alone, or somebody has seen events that it lacks
	standbySince instant // when the standby was chosen
	announcedAt  instant // when it last told waiting relays that it is the owner, so that they will send something; zero: they have
	missed       string  // the previous owner, if no relay has agreed to this one yet
	told         uint64  // the epoch of the last Ownership; 0: the next one follows when the epoch is confirmed

	fresh bool // the epoch has had no standby yet
	live  bool // this owner has committed something, so relays may follow it
	alone bool // no other relay is in view that may own the topic

	backed          bool // the standby answers, or the one before it did and was replaced by choice
	synced          bool // the standby has answered Enlist, and gets each Append
	mustEnlist      bool // the connection to the standby is new, and Enlist was not sent on it yet
	forceAppend     bool // send an Append even if it is empty
	isAskedForState bool // see topic.eachNeighbour
	watch           watchState

	standby    string
	copyMark   uint64  // Mark of the first Append: once that is acknowledged, the standby has the whole log
	enlistedAt instant // when Enlist was sent
	failed     map[string]instant

	mark        uint64 // of the last Append
	acked       uint64
	sent        uint64 // entries up to here were sent to the standby
	noted       int
	toldVisible uint64 // the standby knows that entries up to here are committed
	flight      []unacked
	pending     []pending
	lastBatches []lastBatch // one for each relay that has published here

	beaten map[uint64]bool // the newest epochs of the unrelated logs that have lost at the takeover

	derived *derivations // nil: it has needed none

	ending  Ending // until the standby knows it
	endMark uint64 // the Append that tells it

	sealed instant // when Seal was sent
}

// unacked is an Append that the standby has not acknowledged yet.
type unacked struct {
	mark, head uint64
	at         instant
}

// pending is an answer that waits until the standby has acknowledged mark and the entry at seq is visible.
type pending struct {
	mark, seq uint64
	to        string // the relay that gets it
	message   Message
}

// safe says that nothing of the topic is lost if this owner dies, or that no other relay may own it.
func (t *topic) safe() bool {
	o := t.own
	return t.empty() || o.alone || o.synced && o.acked >= o.copyMark
}

// awaitsEnlist reports whether the owner has no standby, or must ask it again on a new connection.
func (o *ownerState) awaitsEnlist() bool { return o.standby == "" || o.mustEnlist }

// mayBeReplaced reports whether this owner has lost its standby, and has not asked for one since. It would
// not know if another relay had taken over.
func (t *topic) mayBeReplaced() bool {
	if t.role != owner || t.safe() {
		return false
	}
	return !t.own.backed && t.own.awaitsEnlist()
}

// await sends a message once everything that was appended so far is committed. For that the standby must also confirm that this relay
// still is the owner.
func (r *Relay) await(t *topic, to string, m Message) {
	o := t.own
	o.forceAppend = true
	o.pending = append(o.pending, pending{o.mark + 1, t.target().head(), to, m})
	t.mark(r)
}

// verify makes the owner ask the standby whether it is still the owner.
func (r *Relay) verify(t *topic) {
	t.own.forceAppend = true
	t.mark(r)
}

// ensureStandby gives the owner a standby, if any relay may be one, and replaces one that is silent, gone, or not the best. It calls
// handOver when the standby should own the topic.
func (r *Relay) ensureStandby(t *topic) {
	o := t.own
	if t.needsNoStandby() && r.dueStandby(t) == r.cfg.Name {
		o.alone = false // it looks for others when there is something to lose
		t.mark(r)
		return
	}
	eligible := r.standbyChoices(t)
	if len(eligible) == 0 {
		if !o.alone || o.standby != "" {
			r.dismissStandby(t, r.cfg.Name)
			if !o.fresh { // ids must say which events were committed alone
				r.beginEpoch(t)
			}
			o.alone, o.backed, o.fresh = true, false, true
			r.decide(Notice{t.name, "alone", ""})
		}
		t.mark(r)
		return
	}
	if o.alone {
		o.alone, o.contested = false, r.now
	}
	if o.standby != "" {
		here := slices.Contains(eligible, o.standby)
		if o.mustEnlist && r.reachable(o.standby) {
			if !r.mayRepair(t) {
				return
			}
			r.sendEnlist(t)
		}
		silent := !o.synced && r.isWorthReplacing(o.standby, o.enlistedAt) ||
			len(o.flight) > 0 && r.isWorthReplacing(o.standby, o.flight[0].at)
		switch {
		case here && r.reachable(o.standby) && !silent:
			if !o.synced {
				r.awaitAnswer(t, o.standby, o.enlistedAt)
			} else if len(o.flight) > 0 {
				r.awaitAnswer(t, o.standby, o.flight[0].at)
			}
			if !r.replaceStandby(t, eligible[0]) {
				r.handOver(t)
				return
			}
		case silent || !r.reachable(o.standby):
			r.failStandby(t)
		default: // it leaves, or is gone
			r.dismissStandby(t, r.cfg.Name)
		}
	}
	if !r.mayRepair(t) {
		return
	}
	next := ""
	for _, n := range eligible {
		failed, tried := o.failed[n]
		failedLately := tried && r.now.Sub(failed) < 2*(r.cfg.Silence+r.distance(n))
		if r.reachable(n) && !failedLately {
			next = n
			break
		}
	}
	if next == "" { // all have failed lately: after a pause, take the one that failed first
		for _, n := range eligible {
			if r.reachable(n) && (next == "" || o.failed[n].Before(o.failed[next])) {
				next = n
			}
		}
		if next == "" || r.now.Sub(o.enlistedAt) < r.cfg.Pause {
			r.in(t, r.cfg.Pause)
			return
		}
	}
	r.enlist(t, next)
}

// standbyChoices lists who may stand by, the best first. That is the relay that should own the topic, if it is not this one, because it
// gets the topic next; then those that may own it. If none of them can be reached, any relay will do: the next owner fetches the log from
// there.
func (r *Relay) standbyChoices(t *topic) []string {
	list := r.standbys(t)
	if slices.ContainsFunc(list, r.reachable) {
		if due := r.dueStandby(t); due != r.cfg.Name && r.self().State.Active() {
			list = append([]string{due}, slices.DeleteFunc(slices.Clone(list), func(name string) bool { return name == due })...)
		}
		return list
	}
	list = slices.Clone(list)
	for _, m := range sorted(t.name, r.members(true), func(m *Member) bool { return m.State.Active() }) {
		if m.Name != r.cfg.Name && !slices.Contains(list, m.Name) {
			list = append(list, m.Name)
		}
	}
	return list
}

// replaceStandby dismisses a standby that works, if it is time to take a better one. It says whether it did. A relay that leaves never
// does.
func (r *Relay) replaceStandby(t *topic, want string) bool {
	o := t.own
	if want == o.standby || !r.reachable(want) || !o.synced || len(o.flight) > 0 || !r.self().State.Active() {
		return false
	}
	since := o.standbySince
	if failed := o.failed[want]; failed.After(since) {
		since = failed
	}
	contested := r.now.Sub(o.contested) < r.cfg.Settle && want == r.first(t) && o.failed[want].IsZero() // the other owner may be known there
	if left := r.settleTime(want, since); left > 0 && !contested {
		r.in(t, left)
		return false
	}
	if !r.takeTurn(t) {
		return false
	}
	r.dismissStandby(t, r.cfg.Name)
	return true
}

// enlist asks a relay to be the standby. That begins a new epoch, unless this one has not had a standby yet.
func (r *Relay) enlist(t *topic, to string) {
	o := t.own
	if !o.fresh {
		r.beginEpoch(t)
		r.decide(Notice{t.name, "standby", to})
	}
	o.fresh, o.standby, o.standbySince = false, to, r.now
	r.sendEnlist(t)
}

// beginEpoch starts a new epoch of this owner.
func (r *Relay) beginEpoch(t *topic) {
	o := t.own
	o.epoch = r.drawEpoch(t)
	t.target().begin(o.epoch)
}

// sendEnlist sends Enlist for the current epoch: first, and again after each new connection.
func (r *Relay) sendEnlist(t *topic) {
	o := t.own
	o.synced, o.mustEnlist, o.enlistedAt, o.flight = false, false, r.now, nil
	own := t.target().outline()
	r.send(o.standby, Enlist{Topic(t.name), o.epoch, o.confirmed, o.backed, o.missed, own.spans, own.head, own.birth})
	r.at(t, r.now.Add(r.cfg.Silence))
}

// dismissStandby tells the standby that it is no longer needed, and who owns the topic.
func (r *Relay) dismissStandby(t *topic, newOwner string) {
	o := t.own
	if o.standby == "" {
		return
	}
	if o.standby != newOwner {
		r.send(o.standby, Dismiss{Topic(t.name), o.epoch, newOwner, t.target().visible})
	}
	o.standby, o.synced, o.flight = "", false, nil
}

// failStandby dismisses a standby that did not answer, so that it is not the first choice for a while.
func (r *Relay) failStandby(t *topic) {
	o := t.own
	if o.failed == nil {
		o.failed = map[string]instant{}
	}
	o.failed[o.standby], o.backed = r.now, false
	r.dismissStandby(t, r.cfg.Name)
}

func (r *Relay) onEnlisted(t *topic, from string, m Enlisted) {
	o := t.own
	if o == nil || o.standby != from || o.epoch != m.Epoch || o.synced {
		return
	}
	if r.yieldToSenior(t, m.outline()) {
		return
	}
	if !r.mayCopy(t, m.Lineage, m.Head) {
		r.dismissStandby(t, r.cfg.Name)
		return
	}
	r.checkBeforeCopy(t, from, m.Lineage)
	o.synced, o.watch = true, watchState{}
	o.isAskedForState = false
	delete(t.children, from)
	delete(t.waiting, from)
	l := t.target()
	c := l.copyFor(m.Lineage, m.Head, l.head())
	c.Ended = t.ended()
	o.mark++
	o.copyMark = o.mark
	r.send(from, Append{Topic: Topic(t.name), Epoch: o.epoch, Mark: o.mark, First: true, Copy: c, Visible: l.visible, drops: t.takeDrops(true)})
	o.sent, o.noted, o.toldVisible, o.forceAppend = l.head(), l.noted(), l.visible, false
	o.flight = append(o.flight, unacked{o.mark, l.head(), r.now})
	r.at(t, r.now.Add(r.cfg.Silence))
}

// needsNoStandby says that there is nothing to lose. An owner needs a standby to commit something, to pull a feed, and to make sure that
// it still is the owner.
func (t *topic) needsNoStandby() bool {
	return t.empty() && !t.pinned && t.own.standby == "" && !t.own.forceAppend
}

// replicate sends the standby, in one message, what was appended since the last time. An owner that is alone commits at once.
//
// The standby shows an event only when Visible says that it is committed, because an owner that steps down withdraws its uncommitted
// events, and no subscriber may have seen them. That costs a message if no other follows. It is sent at once even to a standby without
// subscribers, which may be asked for the state right after the publisher has its response.
func (r *Relay) replicate(t *topic) {
	o, l := t.own, t.target()
	if o.alone || t.needsNoStandby() {
		o.mark++
		o.acked, o.forceAppend, o.live = o.mark, false, true
		r.tellOwnership(t)
		r.commit(t, l.head())
		return
	}
	if !o.synced {
		if o.awaitsEnlist() {
			r.ensureStandby(t)
		}
		return
	}
	if l.head() == o.sent && l.noted() == o.noted && !o.forceAppend {
		if l.visible > o.toldVisible {
			r.send(o.standby, Append{Topic: Topic(t.name), Epoch: o.epoch, Visible: l.visible})
			o.toldVisible = l.visible
		}
		return
	}
	o.mark++
	r.send(o.standby, Append{
		Topic: Topic(t.name), Epoch: o.epoch, Mark: o.mark, Visible: l.visible,
		Copy:  Copy{Entries: l.after(o.sent, l.head()), Notes: l.notesAfter(o.noted), Ended: t.ended()},
		drops: t.takeDrops(false),
	})
	o.sent, o.noted, o.toldVisible, o.forceAppend = l.head(), l.noted(), l.visible, false
	o.flight = append(o.flight, unacked{o.mark, l.head(), r.now})
	if len(o.flight) == 1 {
		r.at(t, r.now.Add(r.cfg.Silence))
	}
}

func (r *Relay) onAck(t *topic, from string, m Ack) {
	o := t.own
	if o == nil || o.standby != from || o.epoch != m.Epoch || m.Mark <= o.acked {
		return
	}
	head := uint64(0)
	for len(o.flight) > 0 && o.flight[0].mark <= m.Mark {
		head = o.flight[0].head
		if o.flight = o.flight[1:]; len(o.flight) == 0 {
			o.flight = nil
		}
	}
	o.acked, o.confirmed, o.live, o.backed, o.missed = m.Mark, o.epoch, true, true, ""
	r.tellOwnership(t)
	r.commit(t, head)
}

// commit makes everything up to seq visible, and sends the answers that have waited for it.
func (r *Relay) commit(t *topic, seq uint64) {
	o := t.own
	r.reveal(t, seq)
	if o.derived != nil {
		o.derived.tail.release(t.target())
	}
	if o.ending != 0 && o.acked >= o.endMark {
		ended := o.ending
		o.ending = 0
		r.setEnded(t, ended)
		t.mark(r)
	}
	for len(o.pending) > 0 && o.pending[0].mark <= o.acked && o.pending[0].seq <= t.target().visible {
		p := o.pending[0]
		if o.pending = o.pending[1:]; len(o.pending) == 0 {
			o.pending = nil
		}
		if p.to != r.cfg.Name {
			if c := t.children[p.to]; c != nil && c.sent < p.seq { // so that a publisher can read its own write there
				r.feedChildren(t, t.target().visible)
			}
			r.send(p.to, p.message)
		} else if m, ok := p.message.(Published); ok {
			r.onPublished(t, r.cfg.Name, m)
		}
	}
}

func (r *Relay) onRefuse(t *topic, from string, m Refuse) {
	r.sawEpoch(t, max(m.OwnerEpoch, m.Epoch))
	if t.role == candidate && t.cand.epoch == m.Epoch {
		r.endCandidacy(t)
		t.up.retry = r.now.Add(r.cfg.Pause)
		if r.reachable(m.Owner) && m.Owner != r.cfg.Name {
			t.up.guess = m.Owner
		}
		return
	}
	o := t.own
	if o == nil || o.epoch != m.Epoch {
		return
	}
	switch {
	case m.Owner == o.standby && from != o.standby: // that one has agreed to stand by meanwhile
	case m.Owner != "" && m.Owner != r.cfg.Name:
		r.stepDown(t, m.Owner, m.OwnerEpoch, "fenced")
	case o.standby == from: // it is not the standby: it was restarted, or does not take the topic
		t.role = owner
		r.failStandby(t)
	}
}

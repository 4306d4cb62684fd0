package agree

import (
	"maps"
	"slices"
)

// child is a relay that follows a topic from here.
type child struct {
	sent    uint64 // entries up to here were sent
	noted   int
	visible uint64 // it knows that this relay shows entries up to here
	ended   Ending
	older   *olderRequest // not answered yet; nil: there is none

	isUnused        bool // see forget_use.go
	isAskedForState bool // see topic.eachNeighbour
}

// serves says whether a relay may follow from here. Only the owner, the standby, and those that follow the owner itself serve others. So
// there are at most three levels, and relays cannot follow one another in a ring, even if they disagree about who is here.
func (r *Relay) serves(t *topic, f Follow) bool {
	if t.role != owner && f.outline().isSeniorTo(t.target().outline(), r.clock) {
		return false // the owner must see this log
	}
	switch t.role {
	case owner:
		return t.own.live
	case standby:
		return t.standby.synced && !f.Direct
	case follower:
		return t.fed() && t.up.owner && !f.Direct && r.hasAllFor(t, f)
	}
	return false
}

func (r *Relay) onFollow(t *topic, from string, m Follow) {
	delete(t.children, from)
	delete(t.waiting, from)
	r.noteUse(t, m.unusedFor)
	if r.yieldToSenior(t, m.outline()) {
		put(&t.awaitOwner, from, true)
		return
	}
	if t.mayBeReplaced() { // the follower would trust its log until its turn comes
		r.verify(t)
	}
	l := t.target()
	switch serves := r.serves(t, m); {
	case serves && t.role != owner && m.Head > l.head() && m.Lineage.newest() == l.spans.newest():
		put(&t.waiting, from, m) // the follower has more. If this relay does not catch up soon, it asks the owner
		return
	case serves:
		r.serve(t, from, m)
		return
	}
	switch t.role {
	case owner: // its standby does not have the copy yet
		put(&t.waiting, from, m)
		return
	case candidate, sealed:
		put(&t.awaitOwner, from, true)
		return
	case standby:
		if !t.standby.synced && !m.Direct {
			r.redirect(t, from, Request{FollowRequest, m.Serial})
			return
		}
	case follower:
		if !m.Direct && t.up.parent != from && r.regionalParent(t) == r.cfg.Name {
			put(&t.waiting, from, m)                                 // this relay is its region's parent, and will follow soon
			if t.fed() && !t.up.owner && r.reachable(t.knownOwner) { // so far it does not follow the owner itself
				r.send(t.up.parent, Unfollow{Topic(t.name)})
				t.up = upstream{skipRegional: true}
			}
			return
		}
	}
	r.redirect(t, from, Request{FollowRequest, m.Serial})
}

// regionalParent returns the topic's parent in this relay's region. A follower asks for each message.
func (r *Relay) regionalParent(t *topic) string {
	k, members := r.rank(t), r.members(false)
	if k.regional == 0 {
		list := Regional(t.name, r.region(r.cfg.Name), members)
		if len(list) == 0 {
			return ""
		}
		k.regional = 1 + int32(slices.Index(members, list[0]))
	}
	return members[k.regional-1].Name
}

// redirect tells a relay who owns the topic. If this relay should own it and knows no owner, it looks for one first.
func (r *Relay) redirect(t *topic, from string, req Request) {
	if t.role == standby && t.standby.owner == from { // it would not ask if it still were the owner
		r.leaveStandby(t)
	}
	switch {
	case t.role == standby:
		r.send(from, Redirect{Topic(t.name), t.standby.owner, t.standby.epoch, req})
	case t.fed() && t.knownOwner != "" && t.knownOwner != from:
		r.send(from, Redirect{Topic(t.name), t.knownOwner, t.knownEpoch, req})
	case r.first(t) == r.cfg.Name && t.role == follower:
		// This relay finds the owner or becomes it, and then answers.
		t.unlearnOwner(from)
		put(&t.awaitOwner, from, true)
		r.follow(t)
	case t.knownOwner != "" && t.knownOwner != from && r.reachable(t.knownOwner):
		r.send(from, Redirect{Topic(t.name), t.knownOwner, t.knownEpoch, req})
	default:
		to := r.first(t)
		if to == from {
			to = ""
		}
		r.send(from, Redirect{Topic(t.name), to, 0, req})
	}
}

// serve begins to send a follower the log, from where both logs part.
func (r *Relay) serve(t *topic, to string, f Follow) {
	l := t.target()
	defersOlder := f.StateFirst && l.isWorthDeferring(r.olderPart)
	c, inParts := r.copyForFollower(l, to, f, defersOlder || f.Skip) // the entries follow when they are visible
	c.Ended = t.shownEnd()
	b := Begin{Topic: Topic(t.name), Copy: c, Goal: l.visible, Tail: l.head(), Owner: t.knownOwner, Epoch: t.knownEpoch, Serial: f.Serial, InParts: inParts}
	b.HasOlder = defersOlder || f.StateFirst && r.backfills[t.name] != nil
	skip := l.lastSkip()
	b.SkippedUpTo, b.SkippedAt = skip.upTo, skip.at
	switch t.role {
	case owner:
		b.Owner, b.Epoch = r.cfg.Name, t.own.epoch
		t.own.announcedAt = 0
	case standby:
		b.Owner, b.Epoch = t.standby.owner, t.standby.epoch
	}
	if p := r.peers[to]; p != nil && p.Role == Edge {
		b.Copy.Records = nil // an edge never owns a topic, and so never looks for repetitions
	}
	put(&t.children, to, &child{sent: c.Base, noted: l.noted(), visible: min(c.Base, l.visible), ended: c.Ended, isUnused: f.unusedFor > 0})
	r.send(to, b)
	t.mark(r)
}

// copyFor returns how this log goes on for a peer with another one, with entries up to a sequence.
func (l *Log) copyFor(spans Lineage, head, upTo uint64) Copy {
	c := l.copyLogFor(spans, head, upTo)
	if c.Anew {
		c.State, c.Detail = l.checkpoint(0, c.Base)
	}
	return c
}

// copyLogFor is copyFor without the state.
func (l *Log) copyLogFor(spans Lineage, head, upTo uint64) (c Copy) {
	c.Common, _ = common(l.spans, l.head(), spans, head)
	c.Base = max(c.Common, l.base)
	c.Lineage = l.spans.since(c.Common)
	if head > c.Common { // the peer replays its own events, which may be older than the epochs that it has named
		c.Lineage = l.spans
	}
	if c.Common > 0 && c.Lineage.isShortened() { // release 0.8.0 crashes without the epochs of its own events
		c.Lineage = spans.recent().continuedBy(c.Lineage, c.Common)
	}
	if c.Common == 0 && c.Base > 0 {
		c.born = l.born()
	}
	c.Records = l.evictedRecords(upTo)
	c.Marks = l.newestPulls()
	c.Notes = l.allNotes(c.Common)
	c.Entries = l.after(c.Base, upTo)
	c.Ended = l.ended
	c.Anew = head > c.Common || c.Base > head
	return c
}

func (r *Relay) onUnfollow(t *topic, from string) {
	delete(t.children, from)
	delete(t.waiting, from)
	if r.complete(t) && (t.own == nil || t.safe()) { // else the follower's copy may be the only other one
		r.send(from, Released{Topic(t.name)})
	} else {
		r.send(from, Reset{Topic: Topic(t.name)})
	}
}

// feedChildren sends each follower the entries up to a sequence. They are visible or about to be.
func (r *Relay) feedChildren(t *topic, visible uint64) {
	if len(t.children) == 0 {
		return
	}
	l, ended := t.target(), t.shownEnd()
	names := make([]string, 0, 8) // on the stack
	for name := range t.children {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		c := t.children[name]
		if c.sent < l.base { // it was too slow, and begins again with a hole
			delete(t.children, name)
			r.send(name, Reset{Topic: Topic(t.name)})
			continue
		}
		if c.older != nil && r.backfills[t.name] == nil {
			r.sendOlder(t, name, *c.older)
			c.older = nil
		}
		hasEntries := visible <= c.sent && visible <= c.visible
		hasNotesAndEnd := l.noted() == c.noted && ended == c.ended
		if hasEntries && hasNotesAndEnd {
			continue
		}
		m := Entries{Topic: Topic(t.name), Entries: l.after(c.sent, visible), Notes: l.notesAfter(c.noted), Visible: visible, Ended: ended}
		c.sent, c.noted, c.visible, c.ended = max(c.sent, visible), l.noted(), visible, ended
		r.send(name, m)
	}
}

// dismissChildren stops serving all followers. They ask again, with what they have.
func (r *Relay) dismissChildren(t *topic) {
	for _, name := range slices.Sorted(maps.Keys(t.children)) {
		delete(t.children, name)
		r.send(name, Reset{Topic: Topic(t.name)})
	}
}

// announceOwner tells the relays that asked here who owns the topic.
func (r *Relay) announceOwner(t *topic, newOwner string, epoch uint64) {
	if len(t.awaitOwner) > 0 && t.own != nil {
		t.own.announcedAt = r.now
	}
	for _, name := range slices.Sorted(maps.Keys(t.awaitOwner)) {
		delete(t.awaitOwner, name)
		m := Redirect{Topic: Topic(t.name), Owner: newOwner, Epoch: epoch}
		if name == newOwner {
			m.Owner, m.Epoch = "", 0
		}
		r.send(name, m)
	}
}

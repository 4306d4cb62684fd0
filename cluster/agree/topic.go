package agree

import (
	"maps"
	"slices"
	"time"

	"freshet/ringbuf"
)

type role uint8

const (
	follower  role = iota // follows the owner, or another relay that does, if the topic is wanted here
	standby               // acknowledges what the owner appends, before anybody sees it
	candidate             // asks the others, in order to become the owner
	owner
	sealed // has handed the topic to its standby, and waits for the answer
)

func (r role) String() string {
	return [...]string{"follower", "standby", "candidate", "owner", "sealed"}[r]
}

// topic is all that this relay knows of one topic.
type topic struct {
	name            string
	role            role
	marked          bool      // is in Relay.dirty
	hasTurn         bool      // see turns.go
	waitsIn         queueName // for a turn
	filled          bool      // is counted in Relay.filled
	open, pinned    bool      // wanted by subscribers here; by a hold of this process
	unmergedPartial bool      // see Offer.Partial
	awaitsMerge     bool      // subscribers here may have read an unmerged branch; see merge_abandoned.go
	opened          bool      // this process was told Opened
	isDeferred      bool      // this process was told Deferred
	index           int32     // in Relay.list
	over            Ending    // this process was told Over

	rule     *ringbuf.Rule // never nil
	held     *holding      // nil: it is not accounted for; see memory.go
	recorded *recorded     // what the history on the disk has of it; nil: nothing
	damage   *damage       // what that history has lost; nil: nothing

	due     instant // when reconcile must look at it next
	keys    int32   // publishers' keys, as counted in Relay.keys
	victim  int32   // 1 + its index in Relay.victims; 0: it is not there
	ranking ranking

	log      *Log                  // what subscribers here read
	staged   *Log                  // the owner's log, while log is still a lost branch; else nil
	goal     uint64                // staged replaces log only when it is visible up to here
	unmerged []Entry               // events of the lost branch, which the owner may lack
	placed   map[Position]Position // where the owner has put them; zero: nowhere
	// A dead owner may have shown events that are not visible here yet. A subscriber that saw them there must not get them again. So
	// until the log is visible up to this sequence, subscribers are routed anew when it grows.
	rerouteUpTo uint64

	promise promise // the last that this relay gave

	knownOwner string // the owner, as far as this relay knows
	knownEpoch uint64
	leftOwner  instant // when it last changed a parent that worked; see rejoin

	settled instant // since when the log is complete; zero: it is not
	idle    instant // since when nobody wants the topic; zero: somebody does
	quiet   instant // when something new was last shown
	lastUse instant // see forget_use.go; zero: it is in use

	children   map[string]*child   // relays that follow from here
	waiting    map[string]Follow   // relays that asked to follow, and are served when that is possible
	awaitOwner map[string]bool     // relays to tell who owns the topic, when that is known
	up         upstream            // as a follower
	standby    standbyState        // as the standby
	own        *ownerState         // as the owner, also when sealed
	cand       *candidateState     // as a candidate
	offer      *offerState         // of unmerged, to the owner; nil: none is under way
	outbox     outbox              // publishes accepted here
	resumes    []*resume           // subscribers that wait to learn where they go on
	resumed    *resumeRecord       // see resume_audit.go; nil: it is empty
	feeds      map[string]feedPull // as the owner: see feed.go
	early      map[uint64]int64    // as the owner: see noteFormerPull; by Entry.Sum, the time of the commit in Unix milliseconds
	want       *wantState          // see source.go; nil: no pull is wanted here
	wants      map[string]Want     // as the owner: see source.go; by relay, what this process was not told yet
}

// topic returns a topic, which begins to exist if it does not.
func (r *Relay) topic(name string) *topic {
	if t := r.topics[name]; t != nil {
		return t
	}
	rule := r.ruleFor(name)
	t := &topic{name: name, rule: rule, log: newLog(&rule.Limits), idle: r.now, lastUse: neverUsed}
	if r.displaced.has(name) {
		t.log.markPartial(0)
	}
	t.outbox.counted = r.counted
	t.promise = r.promises[name].promise
	delete(r.promises, name)
	r.topics[name] = t
	r.list.add(t)
	return t
}

// target is the log that the owner's events go to: staged if there is one.
func (t *topic) target() *Log {
	if t.staged != nil {
		return t.staged
	}
	return t.log
}

// empty says that nothing was ever published. Such a topic has no standby, and is dropped with its last follower.
func (t *topic) empty() bool { return t.target().head() == 0 && !t.hasEnded() }

// wanted says whether somebody here, or a relay that follows from here, needs the topic's events.
func (t *topic) wanted() bool {
	return t.isWantedHere() || len(t.children)+len(t.waiting)+len(t.awaitOwner) > 0 ||
		t.damage != nil && t.log.blank() // only other relays can say what the disk has lost
}

func (t *topic) isWantedHere() bool {
	hasSubscribers := t.open || len(t.resumes) > 0
	return hasSubscribers || t.pinned || t.want != nil
}

// Open says that there are subscribers here; with pin, that this relay itself needs the topic.
func (r *Relay) Open(now time.Time, name string, pin bool) {
	r.set(now)
	t := r.topic(name)
	if pin {
		t.pinned = true
	} else {
		t.open = true
	}
	r.reconcile(t)
	r.flush()
}

// Close takes Open back.
func (r *Relay) Close(now time.Time, name string, pin bool) {
	r.set(now)
	t := r.topics[name]
	if t == nil {
		return
	}
	if pin {
		t.pinned = false
	} else {
		t.open = false
	}
	r.reconcile(t)
	r.flush()
}

// reconcile looks at a topic after something has happened, and does what is due.
func (r *Relay) reconcile(t *topic) {
	r.beat()
	if r.topics[t.name] != t {
		return // it was dropped in this call
	}
	switch t.role {
	case follower:
		if len(t.children) > 0 && !(t.up.live && t.up.owner) {
			r.dismissChildren(t) // else relays could follow one another in a ring
		}
		r.follow(t)
	case candidate:
		r.decideTakeover(t)
	case owner:
		r.ensureStandby(t)
	case sealed:
		r.reopen(t)
	}
	r.shareResumes(t)
	r.offerUnmerged(t)
	r.settleLoss(t)
	r.forward(t)
	r.showStaged(t)
	r.advanceBackfill(t)
	r.announce(t)
	if !t.marked { // else flush does it, after it has committed
		r.resume(t)
	}
	r.finishTurn(t)
	r.forget(t)
}

// announce tells this process what has changed about the topic.
func (r *Relay) announce(t *topic) {
	if !r.complete(t) {
		t.settled = 0
	} else if t.settled.IsZero() {
		t.settled = r.now
	}
	r.expire(t)
	r.expireKeys(t)
	r.abandonBranches(t)
	r.checkState(t)
	r.requestState(t)
	r.shareWatched(t)
	r.account(t)
	if t.filled == t.empty() {
		t.filled = !t.filled
		r.filled += map[bool]int{true: 1, false: -1}[t.filled]
	}
	if r.cfg.Topics > 0 && r.topics[t.name] == t {
		r.victims.rank(t)
	}
	if t.over != t.log.ended && r.complete(t) && !t.log.awaitsLastEvents() {
		t.over = t.log.ended
		r.decide(Over{t.name, t.over.Erased()})
	}
	if !t.opened && r.complete(t) && (t.open || t.pinned || len(t.wants) > 0 || !t.empty()) {
		t.opened = true
		if r.backfills[t.name] != nil {
			r.decide(Backfill{Topic: t.name, IsPending: true})
		}
		r.decide(Opened{t.name, t.log.visibleRing()})
	}
	r.announceDeferral(t)
	r.releaseEndAnswers(t)
	if len(t.waiting) > 0 && r.complete(t) && !t.awaitsConsent() {
		waiting := t.waiting
		t.waiting = nil
		for _, name := range slices.Sorted(maps.Keys(waiting)) {
			r.onFollow(t, name, waiting[name])
		}
	}
	r.requestPull(t)
}

// expire forgets old publish keys, and counts the others. It also runs when nothing is published any more.
func (r *Relay) expire(t *topic) {
	r.expireDrops(t)
	l := t.target()
	l.forget(r.clock, r.cfg.KeyAge)
	if l.past.len() > 0 {
		oldest := time.Unix(int64(l.past.at(l.past.oldest).Time)+1, 0) // a record has whole seconds
		if left := oldest.Add(r.cfg.KeyAge).Sub(r.clock); left > 0 {
			r.in(t, left)
		} else { // its event is still in the log
			r.in(t, r.cfg.KeyAge)
		}
	}
	if l.items.len() > l.mostRecords() {
		r.in(t, r.cfg.KeyAge)
	}
	keys := 0
	if t.own != nil {
		keys = int(l.keys)
	}
	r.keys += keys - int(t.keys)
	t.keys = int32(keys)
}

// complete says that the log has all that the owner or the parent had when this relay asked. So an id that it lacks was not there.
func (r *Relay) complete(t *topic) bool {
	switch t.role {
	case owner, sealed:
		return t.own.live
	case standby:
		return t.standby.synced
	case follower:
		return t.up.live
	}
	return false
}

// receive takes over a copy of another relay's log. If this log has events after the point up to which both agree, it has forked: they
// are offered to the owner, and the copy is staged. The copy must have passed Log.fit.
func (r *Relay) receive(t *topic, c Copy) {
	t.target().retractVanished(c.Lineage)
	r.applyCopy(t, c)
}

// applyCopy is receive without retracting suspected losses, which a page of the history cannot refute.
func (r *Relay) applyCopy(t *topic, c Copy) {
	l := t.target()
	if l.head() > c.Common { // a fork; also what was not shown is offered
		r.keepLostBranch(t, &c)
		lost := l.spans.branches(c.Common)
		next := l.prefix(c.Common, c.Lineage)
		for _, b := range lost {
			if c.Lineage.find(b.Epoch) < 0 {
				next.addLostBranch(b)
				maps.DeleteFunc(t.placed, func(_, at Position) bool { return at.Epoch == b.Epoch }) // where its owner put events no longer counts
			}
		}
		t.stage(next)
		r.decide(Notice{t.name, "fork", ""})
		r.dismissChildren(t)
		l = next
	}
	if c.Base > l.head() { // a hole: the sender no longer has what lay between
		if l == t.log && (t.opened || !l.blank()) { // subscribers may be reading it
			next := l.prefix(l.head(), l.spans)
			t.stage(next)
			r.dismissChildren(t)
			l = next
		}
		l.restart(c.Base, c.Lineage)
	}
	l.noteExisted(c.born)
	if c.Anew {
		l.setState(c.State, c.Detail)
	}
	l.addRecords(c.Records)
	for _, m := range c.Marks {
		l.notePull(m)
	}
	r.hearEnd(t, c.Ended)
	l.spans = c.Lineage
	for _, e := range c.Entries {
		if e.Seq == l.head()+1 {
			l.append(&e)
		}
	}
	l.spans = c.Lineage.upTo(l.head()).trimmed(l.base)
	r.apply(t, c.Notes)
	t.mark(r)
}

// apply adds notes to the target log.
func (r *Relay) apply(t *topic, notes []Note) {
	if l := t.target(); l.apply(notes) {
		r.merged(t, l)
	}
}

// merged tells this process that the log has learned where events of a lost branch stand.
func (r *Relay) merged(t *topic, l *Log) {
	if l == t.log {
		t.awaitsMerge = true // this route may replace one that a subscriber has not followed yet
		r.decide(Merged{t.name, l.routeAttached()})
	}
}

// MergedUpTo returns the sequence of the topic's newest entry that also stood on a lost branch; 0 = none.
func (r *Relay) MergedUpTo(name string) uint64 {
	t := r.topics[name]
	if t == nil || t.log.rare == nil || len(t.log.rare.placed) == 0 {
		return 0
	}
	return t.log.rare.placed[len(t.log.rare.placed)-1].Seq
}

func (t *topic) stage(l *Log) {
	t.staged = l
	if t.placed == nil {
		t.placed = map[Position]Position{}
	}
}

// reveal commits the target log up to a sequence. If that is the log that subscribers read, they see it.
func (r *Relay) reveal(t *topic, upTo uint64) {
	l := t.target()
	upTo = min(upTo, l.head())
	if upTo <= l.visible {
		return
	}
	if l.full(upTo) { // followers first: what is evicted now could not be sent to them later
		r.feedChildren(t, upTo)
	}
	begun := l.visible
	entries := l.show(upTo)
	if l.ended.Erased() { // the topic was erased while they were on their way
		l.evict(ringbuf.Everything)
	}
	if len(l.tail) == 0 && len(entries) <= mostSpare {
		r.shown = entries
	}
	t.quiet = r.now
	if t.own != nil {
		r.noteUse(t, 0)
	}
	l.forget(r.clock, r.cfg.KeyAge)
	if l == t.log {
		moved := l.rare.aliases(begun, upTo)
		if begun < t.rerouteUpTo || len(moved) > 0 {
			r.merged(t, l)
		}
		show := Show{Topic: t.name, Log: l.ring, Entries: entries, Hop: t.hop()}
		age := r.clock.Sub(time.UnixMilli(entries[len(entries)-1].Commit))
		show.Retained = t.settled == 0 || age > r.now.Sub(t.settled)+time.Millisecond // commit times are rounded down
		if t.own != nil && !t.own.alone {
			show.Standby = t.own.standby
		}
		r.decide(show)
	}
	t.mark(r)
}

// hop returns how many links an event has crossed from the owner to here.
func (t *topic) hop() int {
	switch {
	case t.role == owner || t.role == sealed:
		return 0
	case t.role == follower && !t.up.owner:
		return 2
	}
	return 1
}

// showStaged replaces the log that subscribers read by the staged one, once that has all events of the lost branch.
func (r *Relay) showStaged(t *topic) {
	l := t.staged
	if l == nil || l.visible < t.goal || t.role == follower && !t.up.live || t.role == candidate {
		return
	}
	for _, o := range t.unmerged {
		at, known := t.placed[o.Position]
		if known && at != (Position{}) && !l.has(at) {
			return // not here yet, or the answer of an owner whose log has lost since
		}
		if seq, here := l.rare.find(o.Position); !known && here {
			at, known = l.position(seq), true
		}
		if !known && l.has(o.Position) {
			at, known = o.Position, true
		}
		if !known || at.Seq > l.visible {
			return
		}
	}
	for _, o := range t.unmerged { // so that a subscriber that comes with the old position is understood
		if at := t.placed[o.Position]; at.Seq != 0 {
			l.alias(at.Seq, o.Position)
		}
	}
	if t.log.has(t.outbox.last) { // the owner has all of the old log now: no publish has to wait for that
		t.outbox.last = Position{}
	}
	t.log, t.staged, t.unmerged, t.placed, t.offer = l, nil, nil, nil, nil
	t.unmergedPartial = false
	r.announceReplacement(t)
}

// announceReplacement tells this process that subscribers have another log to read.
func (r *Relay) announceReplacement(t *topic) {
	l := t.log
	t.awaitsMerge = true
	r.decide(Replace{
		Topic: t.name, Log: l.visibleRing(), Base: l.position(l.base), Entries: l.after(l.base, l.visible),
		Route: l.routeAttached(),
	})
	t.mark(r)
}

// mark has flush look at the topic when the call ends.
func (t *topic) mark(r *Relay) {
	if !t.marked {
		t.marked = true
		r.dirty = append(r.dirty, t)
	}
}

// flush sends what the call has appended or committed: one message for each peer and topic.
func (r *Relay) flush() {
	evictions := 0
	for !r.batching && (len(r.dirty) > 0 || r.evictNext(&evictions)) {
		r.beat()
		t := r.dirty[0]
		if r.dirty[0] = nil; len(r.dirty) > 1 {
			r.dirty = r.dirty[1:]
		} else {
			r.dirty = r.dirty[:0] // keeps room for one
		}
		t.marked = false
		if t.role == owner || t.role == sealed {
			r.replicate(t)
		}
		r.feedChildren(t, t.target().visible)
		r.showStaged(t)
		r.announce(t)
		r.resume(t)
		r.record(t)
	}
}

// resetPeer forgets what was under way with a relay whose connection has ended or is new. It is asked again.
func (r *Relay) resetPeer(t *topic, name string) {
	r.beat()
	delete(t.children, name)
	delete(t.waiting, name)
	delete(t.awaitOwner, name)
	if t.up.parent == name {
		t.up = upstream{}
	}
	if t.offer.isAt(name) {
		t.offer.to = ""
	}
	if t.want != nil && t.want.to == name {
		t.want.to = ""
	}
	if t.resumed != nil && t.resumed.sentTo == name {
		t.resumed.sentTo = ""
	}
	if t.outbox.to == name {
		t.outbox.resendAll()
	}
	for _, s := range t.resumes {
		s.asked = false
	}
	if t.role == standby && t.standby.owner == name { // the owner enlists it again if it still is its standby
		r.leaveStandby(t)
	}
	if c := t.cand; c != nil && r.reachable(name) && c.fetchFrom == "" {
		r.inquire(t, name)
	}
	if o := t.own; o != nil && o.standby == name {
		o.backed = false
		switch {
		case t.role == owner && !r.isInUse(t):
			o.synced, o.flight, o.mustEnlist = false, nil, true
		case r.reachable(name):
			r.sendEnlist(t) // the answer also tells an owner that was paused whether it still is one
		}
	}
}

// learnOwner notes who owns the topic, unless a reachable owner with a later epoch is known.
func (t *topic) learnOwner(r *Relay, newOwner string, epoch uint64) {
	r.sawEpoch(t, epoch)
	if newOwner == "" || newOwner == r.cfg.Name || epoch == 0 || epoch < t.knownEpoch && r.reachable(t.knownOwner) {
		return
	}
	if epoch > t.knownEpoch || newOwner != t.knownOwner {
		t.knownOwner, t.knownEpoch = newOwner, epoch
		if t.offer != nil {
			t.offer.to = ""
		}
	}
}

// unlearnOwner forgets a relay that does not own the topic after all.
func (t *topic) unlearnOwner(newOwner string) {
	if t.knownOwner == newOwner {
		t.knownOwner, t.knownEpoch = "", 0
	}
}

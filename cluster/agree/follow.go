package agree

// upstream is what a follower knows of its parent.
type upstream struct {
	parent          string // the relay that was asked; it serves once begun
	asked           instant
	serial          uint64 // of the Follow, to ignore answers to earlier ones
	begun           bool
	live            bool    // this relay has all that the parent had when it began
	direct          bool    // it was asked as the owner
	owner           bool    // it owns the topic: only then may others follow from here
	skipRegional    bool    // the regional parent has failed: ask the owner
	saidUnused      bool    // in the Follow, and has not taken that back
	isAskedForState bool    // see topic.eachNeighbour
	redirects       uint8   // since the last pause
	logOwner        string  // of the log that is copied, as the parent says
	leaving         instant // when this relay asked whether it may drop the log; zero: it has not
	retry           instant
	guess           string      // the owner, according to the last redirect
	fetch           *stateFetch // nil: no state is on its way
}

// fed says that the parent sends what it shows. That ends when this relay asks whether it may drop the log.
func (t *topic) fed() bool { return t.up.live && t.up.leaving.IsZero() }

// isLeftover reports whether a follower only lingers: it gets no events, and publishes none. It follows the
// owner itself, since the region's parent would copy the log for nobody.
func (t *topic) isLeftover() bool {
	wasActive := !t.settled.IsZero() && max(t.quiet, t.outbox.sent).After(t.settled)
	return !t.wanted() && !wasActive
}

// follow asks a parent for the topic if it is wanted here, or if this log may have what others lack.
func (r *Relay) follow(t *topic) {
	u := &t.up
	mayHaveMore := !t.log.blank() && (!u.live || t.log.head() > t.log.visible)
	needed := t.wanted() || len(t.unmerged)+len(r.endAnswers[t.name]) > 0 || mayHaveMore
	if !needed && (t.empty() || !t.fed()) { // one that only publishes still gets events, and must rejoin
		return
	}
	if !u.leaving.IsZero() { // the topic is wanted again
		*u = upstream{}
	}
	if u.parent != "" {
		switch {
		case !u.begun && r.isParentLate(t):
			if !u.direct { // this relay asks the owner next
				r.send(u.parent, Unfollow{Topic(t.name)})
			}
			t.unlearnOwner(u.parent)
			*u = upstream{skipRegional: true}
		case !r.reachable(u.parent):
			*u = upstream{skipRegional: true}
		case !u.begun:
			r.awaitAnswer(t, u.parent, u.asked)
			return
		case !r.rejoin(t):
			return
		}
	}
	if u.retry.After(r.now) {
		r.at(t, u.retry)
		return
	}
	// A starting relay takes nothing over, and is not enlisted. Unless it follows, the others cannot become ready.
	isWithheld := r.awaitsRecollections(t) || r.self().State != Starting && r.awaitsRepair(t)
	if isWithheld || !r.mayRepair(t) {
		return
	}
	to, direct := r.parent(t)
	if to == "" { // no relay may own the topic, until the view changes
		return
	}
	if to == r.cfg.Name {
		r.startTakeover(t)
		return
	}
	u.parent, u.asked, u.begun, u.live, u.owner, u.direct = to, r.now, false, false, false, direct
	own, unusedFor := t.copyFrom(), r.unusedFor(t)
	u.saidUnused = unusedFor > 0 && r.supports(to, FeatureWatched)
	r.ticket++
	u.serial, u.fetch = r.ticket, nil
	r.send(to, Follow{
		Topic: Topic(t.name), Lineage: own.spans, Head: own.head, Direct: direct, Serial: u.serial,
		StateFirst: r.wantsStateFirst(t), Skip: r.skipping[t.name], birth: own.birth, unusedFor: unusedFor,
	})
	r.at(t, u.asked.Add(r.cfg.Silence))
}

// isParentLate reports whether a Follow has timed out. Only a region's parent has a substitute: the owner.
func (r *Relay) isParentLate(t *topic) bool {
	u := &t.up
	if u.direct {
		return r.isOverdue(u.parent, u.asked)
	}
	awaitsSkip := r.skipping[t.name] && r.now.Sub(u.asked) < skipPatience
	return !awaitsSkip && r.isWorthReplacing(u.parent, u.asked)
}

// rejoin leaves a parent that works for the one that this relay should have: the region's parent, or the owner if this relay is that.
// Then each event crosses between two regions once. Trouble can leave a follower with another parent. This waits until all is quiet, and
// is rare, because subscribers wait for a second if the new parent cannot serve.
func (r *Relay) rejoin(t *topic) bool {
	if t.empty() || r.hasExpired(t) { // no event crosses, and the owner would drop the topic during the change
		return false
	}
	if t.isLeftover() {
		return false
	}
	u := &t.up
	want, self := r.regionalParent(t), r.cfg.Name
	switch {
	case want == "" || want == self || want == t.knownOwner:
		want = t.knownOwner
	case u.owner && r.region(u.parent) == r.region(self):
		return false
	}
	if want == u.parent || want == self || !r.reachable(want) {
		return false
	}
	if t.settled.IsZero() || t.staged != nil || len(t.awaitOwner)+len(t.unmerged)+len(t.resumes) > 0 {
		r.in(t, r.cfg.Settle)
		return false
	}
	calm := t.settled.Add(r.cfg.Settle)
	for _, at := range []instant{r.peers[want].since.Add(r.cfg.Settle), t.leftOwner.Add(r.cfg.Linger)} {
		if at.After(calm) {
			calm = at
		}
	}
	if calm.After(r.now) {
		r.at(t, calm)
		return false
	}
	r.send(u.parent, Unfollow{Topic(t.name)})
	t.leftOwner = r.now
	*u = upstream{skipRegional: want == t.knownOwner}
	return true
}

// parent chooses whom to follow: the region's parent, or the owner. It returns this relay if that should own the topic and knows no
// owner.
func (r *Relay) parent(t *topic) (to string, direct bool) {
	self := r.cfg.Name
	to = t.knownOwner
	if !r.reachable(to) {
		to = ""
	}
	if to == "" {
		if g := t.up.guess; g != self && r.reachable(g) {
			to, t.up.guess = g, ""
		} else if to = r.first(t); to == self || to == "" {
			return to, true
		}
	}
	if t.up.skipRegional || len(t.awaitOwner) > 0 || t.isLeftover() {
		return to, true
	}
	if p := r.regionalParent(t); p != "" && p != self && p != to {
		return p, false
	}
	return to, true
}

func (r *Relay) onBegin(t *topic, from string, m Begin) {
	u := &t.up
	if t.role != follower || u.parent != from || u.begun || u.serial != m.Serial {
		return
	}
	if !u.direct && r.knowsLaterOwner(t, m) { // ask that one, which also says if it has stepped down
		r.send(from, Unfollow{Topic(t.name)})
		*u = upstream{skipRegional: true}
		return
	}
	if r.rejects(t, from, t.target().fit(&m.Copy)) {
		r.followLater(t)
		return
	}
	if m.InParts {
		u.fetch = &stateFetch{begin: m}
		r.askState(t, 0)
		return
	}
	if m.Owner == from { // it says itself that it is the owner: that counts more than what others said
		t.unlearnOwner(t.knownOwner)
	}
	t.learnOwner(r, m.Owner, m.Epoch)
	u.logOwner = m.Owner
	u.begun, u.owner, u.skipRegional, u.redirects = true, m.Owner == from, false, 0
	t.goal, t.rerouteUpTo = m.Goal, max(t.rerouteUpTo, m.Tail)
	r.checkCopy(t, from, &m.Copy)
	r.receive(t, m.Copy)
	r.noteMissingOlder(t, m)
	delete(r.skipping, t.name)
	r.announceOwner(t, t.knownOwner, t.knownEpoch)
	r.onVisible(t, min(m.Copy.Base, m.Goal))
}

// followLater leaves a parent whose log was rejected. This relay asks the owner after a pause.
func (r *Relay) followLater(t *topic) {
	r.send(t.up.parent, Unfollow{Topic(t.name)})
	t.up = upstream{skipRegional: true, retry: r.now.Add(r.cfg.Silence)}
}

// knowsLaterOwner reports whether this relay reaches another owner than the parent's, with a later epoch. The parent's may have been
// replaced during a pause. A copy of its log would make a lost branch of all that was committed since.
func (r *Relay) knowsLaterOwner(t *topic, m Begin) bool {
	return m.Owner != t.knownOwner && m.Epoch < t.knownEpoch && r.reachable(t.knownOwner)
}

func (r *Relay) onEntries(t *topic, from string, m Entries) {
	if t.up.fetch != nil && t.up.parent == from {
		t.queueEntries(m)
		return
	}
	if t.role != follower || t.up.parent != from || !t.up.begun {
		return
	}
	l := t.target()
	for _, e := range m.Entries {
		switch {
		case e.Seq == l.head()+1:
			if r.rejects(t, from, l.checkNext(e.Position)) {
				r.followLater(t)
				return
			}
			l.append(&e)
		case e.Seq > l.head() || l.spans.at(e.Seq) != e.Epoch: // the logs have parted: begin again
			t.up = upstream{}
			return
		}
	}
	if m.Ended != 0 {
		r.hearEnd(t, m.Ended)
	}
	r.apply(t, m.Notes)
	t.mark(r)
	r.onVisible(t, m.Visible)
}

// onVisible shows what the parent shows.
func (r *Relay) onVisible(t *topic, upTo uint64) {
	r.reveal(t, upTo)
	if t.target().visible >= t.goal {
		t.up.live = true
	}
}

func (r *Relay) onReset(t *topic, from string, m Reset) {
	if t.up.parent != from {
		return
	}
	if m.Skip {
		r.beginSkip(t, from)
	}
	t.up = upstream{retry: t.up.retry}
}

func (r *Relay) onRedirect(t *topic, from string, m Redirect) {
	if m.Owner != from {
		t.unlearnOwner(from)
		if t.role == standby && t.standby.owner == from { // the message that it gave the topic up was lost
			r.leaveStandby(t)
		}
	}
	t.learnOwner(r, m.Owner, m.Epoch)
	q := m.Request
	if t.up.parent == from && !t.up.begun && (q.Kind == Announcement || q == Request{FollowRequest, t.up.serial}) {
		u := &t.up
		hops := u.redirects + 1
		*u = upstream{skipRegional: true, redirects: hops}
		if m.Owner != r.cfg.Name && m.Owner != from {
			u.guess = m.Owner
		}
		if hops > 2 || !r.reachable(m.Owner) {
			u.redirects, u.retry = 0, r.now.Add(r.cfg.Pause)
		}
	}
	if b := &t.outbox; b.to == from && (q.Kind == Announcement || q.Kind == PublishRequest && b.inFlight(q.Serial)) {
		b.resendAll()
		switch {
		case q.Kind != Announcement && m.Owner == from:
			r.retryLater(t, from)
		case !r.reachable(m.Owner), q.Kind != Announcement && (m.Epoch == 0 || r.now.Sub(b.redirectedAt) < r.cfg.Pause):
			b.retry = r.now.Add(r.cfg.Pause)
		}
		b.redirectedAt = r.now
	}
	if o := t.offer; o.isAt(from) && (q.Kind == Announcement || q == Request{OfferRequest, o.serial}) {
		o.to = ""
		if q.Kind != Announcement {
			o.retry = r.now.Add(r.cfg.Pause)
		}
	}
}

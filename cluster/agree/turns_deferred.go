package agree

// Deferred says whether an opened log may be outdated because it has had to wait for its turn. Another
// relay may be committing events meanwhile, so new subscribers should wait.
type Deferred struct {
	Topic     string
	IsWaiting bool
}

func (Deferred) decision() {}

func (r *Relay) announceDeferral(t *topic) {
	if !t.isDeferred && (t.waitsIn == noQueue || !t.opened) {
		return
	}
	isCurrent := r.complete(t) && (t.own == nil || t.own.backed || t.own.alone || t.needsNoStandby())
	if t.isDeferred == isCurrent {
		t.isDeferred = !isCurrent
		r.decide(Deferred{t.name, t.isDeferred})
	}
}

// awaitsConsent reports whether this is an owner that has had to wait, and to which no standby has agreed
// since. It may have been replaced long ago, so a follower must not take its log for the current one.
func (t *topic) awaitsConsent() bool { return t.isDeferred && t.role == owner && !t.own.synced }

// admitFollower handles a Follow, or keeps it until the owner has a standby's consent.
func (r *Relay) admitFollower(t *topic, from string, m Follow) {
	if !t.awaitsConsent() {
		r.onFollow(t, from, m)
		return
	}
	delete(t.children, from)
	put(&t.waiting, from, m)
}

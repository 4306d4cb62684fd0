package agree

// Watched tells the standby whether the owner or its followers have subscribers, and the owner the
// same of the standby. Neither follows the other, so they would not know otherwise. A follower sends it
// without an epoch; see forget_use.go.
type Watched struct {
	Topic
	Epoch uint64
	On    bool
}

// watchState is what owner and standby have told each other since the standby got its copy.
type watchState struct{ told, heard bool }

// watched reports whether the topic is wanted anywhere that depends on this relay's copy.
func (t *topic) watched() bool {
	_, _, w := t.partner()
	return t.wanted() || w != nil && w.heard
}

// partner returns an owner's standby or a standby's owner once the log is copied, and else a nil w.
func (t *topic) partner() (name string, epoch uint64, w *watchState) {
	switch {
	case t.own != nil && t.own.synced:
		return t.own.standby, t.own.epoch, &t.own.watch
	case t.role == standby && t.standby.synced:
		return t.standby.owner, t.standby.epoch, &t.standby.watch
	}
	return "", 0, nil
}

func (r *Relay) shareWatched(t *topic) {
	to, epoch, w := t.partner()
	if w != nil && w.told != t.wanted() && r.supports(to, FeatureWatched) {
		w.told = !w.told
		r.send(to, Watched{Topic(t.name), epoch, w.told})
	}
}

func (r *Relay) onWatched(t *topic, from string, m Watched) {
	if m.Epoch == 0 {
		r.onFollowerUsed(t, from)
		return
	}
	name, epoch, w := t.partner()
	if w != nil && name == from && epoch == m.Epoch {
		w.heard = m.On
	}
}

package agree

// CutOff lists, in no order, the topics that are held or wanted by subscribers here and get no
// events, because this relay has no working path to their owner.
func (r *Relay) CutOff() (names []string) {
	for _, t := range r.list.all {
		if !t.open && !t.opened {
			continue
		}
		if t.waitsIn != noQueue && r.first(t) != "" { // it has not looked for its owner yet
			continue
		}
		connected := r.complete(t)
		switch t.role {
		case standby:
			connected = connected && r.reachable(t.standby.owner)
		case follower:
			connected = connected && r.reachable(t.up.parent)
		}
		if !connected {
			names = append(names, t.name)
		}
	}
	return names
}

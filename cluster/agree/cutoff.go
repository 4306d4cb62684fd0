package agree

// CutOff lists, in no order, the topics that are held or wanted by subscribers here and get no
// events, because this relay has no working path to their owner.
func (r *Relay) CutOff() (names []string) {
	for name, t := range r.topics {
		if !t.open && !t.opened {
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
			names = append(names, name)
		}
	}
	return names
}

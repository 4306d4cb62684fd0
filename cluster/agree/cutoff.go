package agree

// CutOff lists, in no order, the topics that are held or wanted by subscribers here and get no
// events, because this relay has no working path to their owner.
func (r *Relay) CutOff() (names []string) {
	r.CutOffSome(&names, len(r.list.all), len(r.list.all))
	return names
}

// CutOffSome is CutOff in steps, as CountSome is for Count. It appends to names.
func (r *Relay) CutOffSome(names *[]string, left, most int) int {
	topics, rest := r.list.some(left, most)
	for _, t := range topics {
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
			*names = append(*names, t.name)
		}
	}
	return rest
}

package agree

// A relay that joins is ready when all topics of the cluster have an owner and a standby. No relay knows that alone, so it asks the others.
// It asks on the links: who answers there has noticed if this relay was restarted. And an answer counts only if the other sees this relay
// joining, because only then it has given it the topics that need a second relay.

type (
	// Survey asks a relay whether its topics are safe.
	Survey struct{}
	// Surveyed answers Survey.
	Surveyed struct {
		Asker   State  // the receiver's state, as the sender knows it
		Waiting uint64 // topics that lack an owner or a standby
	}
)

// About returns nothing: these messages are about no topic.
func (Survey) About() string   { return "" }
func (Surveyed) About() string { return "" }

// Unsafe returns the relays whose topics may lack an owner or a standby, this one included, and the number of such topics. The number is
// zero for a relay that has not answered since the view or a link last changed. If the result is empty, all topics of the cluster have
// both. Each call asks all relays again, and uses each one's latest answer, so calls may be less than a round trip apart.
func (r *Relay) Unsafe() map[string]int {
	if r.surveyed == nil || r.surveyedAt != r.views {
		r.surveyed, r.surveyedAt = map[string]Surveyed{}, r.views
	}
	unsafe := map[string]int{}
	if n := r.countUnsafe(); n > 0 {
		unsafe[r.cfg.Name] = n
	}
	for _, m := range r.members(false) {
		if m.Name == r.cfg.Name {
			continue
		}
		if a, answered := r.surveyed[m.Name]; !answered || a.Asker != r.self().State || a.Waiting > 0 {
			unsafe[m.Name] = int(a.Waiting)
		}
		r.send(m.Name, Survey{})
	}
	return unsafe
}

func (r *Relay) onSurvey(from string) {
	if p := r.peers[from]; p != nil {
		r.send(from, Surveyed{p.State, uint64(r.countUnsafe())})
	}
}

package cluster

import (
	"net/http"

	"freshet/cluster/agree"
)

// ErrNoOwnerInView is returned when nothing can be published or opened here: all relays in view serve subscribers only, start, or leave.
var ErrNoOwnerInView error = &Refusal{Status: http.StatusServiceUnavailable, Reason: "no relay that may own topics is in view (cluster.role)"}

// CheckOwners returns ErrNoOwnerInView if no relay in view may own topics. It returns nil while this relay starts, since it does not know
// the others yet, and while it leaves, since it keeps the topics that nobody takes.
func (n *Node) CheckOwners() error {
	select {
	case <-n.started:
	default:
		return nil
	}
	if n.members.ownState().Active() && !n.members.hasOwner() {
		return ErrNoOwnerInView
	}
	return nil
}

// CheckServing is CheckOwners until this relay has had a possible owner in view, and nil from then
// on. An edge that loses its hubs still serves what it holds; one that never met any holds nothing.
func (n *Node) CheckServing() error {
	if n.metOwner.Load() {
		return nil
	}
	return n.CheckOwners()
}

// hasOwner reports whether a relay in view may own topics.
func (m *Members) hasOwner() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, x := range m.alive {
		if x.Name == m.Name {
			x.State = m.state
		}
		if canOwn(x.Member) {
			return true
		}
	}
	return false
}

// canOwn reports whether a relay may own topics while no hub is in view. With hubs in view, only they may.
func canOwn(m agree.Member) bool { return m.State.Active() && m.Role != agree.Edge }

// ownerWarning logs when no relay in view may own a topic, and when one may again. It is called with every view.
type ownerWarning struct{ noOwner bool }

func (o *ownerWarning) update(n *Node, self agree.State, view []agree.Member) {
	if !self.Active() { // it does not know the others yet, or leaves
		return
	}
	none := true
	for _, m := range view {
		if canOwn(m) {
			none = false
			n.metOwner.Store(true)
		}
	}
	if none == o.noOwner {
		return
	}
	o.noOwner = none
	if none {
		n.Log.Warn("no relay in view may own a topic", "members", len(view))
	} else {
		n.Log.Info("a relay that may own topics is in view again", "members", len(view))
	}
}

// DifferingPeers lists the relays in view that have other Settings or FeedSettings.
func (n *Node) DifferingPeers() []string {
	if len(n.others()) == 0 {
		return nil
	}
	return n.members.othersThat(n.members.hasOtherSettings)
}

// SetSettings changes Settings while the node runs.
func (n *Node) SetSettings(settings uint64) error {
	return n.changeSettings(func(m *Members) { m.settings = settings })
}

// SetFeedSettings changes FeedSettings while the node runs.
func (n *Node) SetFeedSettings(settings uint64) error {
	return n.changeSettings(func(m *Members) { m.feeds = settings })
}

// changeSettings tells the other relays if change has changed a hash.
func (n *Node) changeSettings(change func(*Members)) error {
	select {
	case <-n.started:
	default:
		return ErrClosed
	}
	before := n.members.metadata()
	n.members.mu.Lock()
	change(n.members)
	n.members.mu.Unlock()
	if n.members.metadata() == before {
		return nil
	}
	return n.members.broadcast()
}

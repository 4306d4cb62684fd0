package cluster

import (
	"context"
	"slices"

	"freshet/cluster/agree"
)

// TopicAnywhere is like Topic, and also asks the topic's owner for what only the owner knows. If the owner does not answer, it returns what
// this relay knows. ok is false if this relay knows nothing and finds no owner.
func (n *Node) TopicAnywhere(ctx context.Context, topic string) (s TopicStatus, ok bool, err error) {
	here, known, err := n.Topic(ctx, topic)
	if err != nil {
		return TopicStatus{}, false, err
	}
	if known && isOwnerRole(here.Role) {
		return here, true, nil
	}
	there, found := n.askOwner(ctx, topic, here.Owner)
	switch {
	case !found:
		here.OwnerLost = here.Owner != "" && !slices.ContainsFunc(n.members.Alive(), func(m Member) bool { return m.Name == here.Owner })
		return here, known && here.Owner != "", nil
	case !known || here.Owner == "": // this relay does not hold the topic
		there.OwnerHead, there.Role, there.Parent = there.Head, "none", ""
		return there, true, nil
	}
	here.Owner, here.Standby, here.Alone, here.OwnerHead, here.Tail = there.Owner, there.Standby, there.Alone, there.Head, there.Tail
	here.Ended = there.Ended
	return here, true, nil
}

// PossibleOwners lists the relays in view that may own a log, in the order of [agree.Order]. It is empty for a relay
// that is Alone, or not running yet.
func (n *Node) PossibleOwners(log string) (names []string) {
	select {
	case <-n.started:
	default:
		return nil
	}
	if n.Alone {
		return nil
	}
	var view []agree.Member
	for _, m := range n.members.Alive() {
		view = append(view, m.Member)
	}
	for _, m := range agree.Order(log, view) {
		names = append(names, m.Name)
	}
	return names
}

// Place is [agree.Relay.Place]. It does not wait, and OwnershipChanged may call it.
func (n *Node) Place(log, relay string) { n.enqueue(func() { n.relay.Place(n.now, log, relay) }) }

func isOwnerRole(role string) bool { return role == "owner" || role == "sealed" }

// topicQuestion asks for a relay's part in a topic.
const topicQuestion Question[string, TopicStatus] = "topics"

func (n *Node) answerTopic(ctx context.Context, topic string) (TopicStatus, error) {
	s, known, err := n.Topic(ctx, topic)
	if err == nil && !known {
		err = errNoAnswer
	}
	return s, err
}

// maxAsked relays are asked about a topic before it counts as unknown.
const maxAsked = 4

// askOwner finds a topic's owner. It asks the relay hint, then the relays that should own the topic, and each time the owner that the
// answer names.
func (n *Node) askOwner(ctx context.Context, topic, hint string) (TopicStatus, bool) {
	alive := map[string]Member{}
	for _, m := range n.members.Alive() {
		alive[m.Name] = m
	}
	names := append([]string{hint}, n.PossibleOwners(topic)...)
	var asked []string
	for i := 0; i < len(names) && len(asked) < maxAsked; i++ {
		m, here := alive[names[i]]
		if !here || m.Name == n.Name || slices.Contains(asked, m.Name) {
			continue
		}
		asked = append(asked, m.Name)
		s, err := topicQuestion.Ask(ctx, n, m.Name, topic)
		switch {
		case err != nil:
			n.Log.Debug("ask about a topic", "topic", topic, "peer", m.Name, "error", err)
		case isOwnerRole(s.Role):
			return s, true
		case s.Owner != "":
			names = slices.Insert(names, i+1, s.Owner)
		}
	}
	return TopicStatus{}, false
}

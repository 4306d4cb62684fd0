package node

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"freshet/cluster"
	"freshet/relay/audience"
)

// The questions by which relays count wanted keys. One of 0.3.0 has no answer to them.
const (
	wantedKeysQuestion = "wanted-keys"
	newKeysQuestion    = "new-keys"
)

// keyPeers implements audience.Peers.
type keyPeers struct{ node *cluster.Node }

var errNoAnswer = errors.New("the relay did not answer")

func (p keyPeers) Names() (names []string) {
	cluster.Ask[bool](context.Background(), p.node, func(relay string) string {
		names = append(names, relay)
		return ""
	})
	return names
}

func (p keyPeers) Ask(ctx context.Context, relay string, q audience.KeyQuestion) (audience.KeyAnswer, error) {
	q.From = p.node.Name
	argument, err := json.Marshal(q)
	if err != nil {
		return audience.KeyAnswer{}, err
	}
	answers := cluster.Ask[audience.KeyAnswer](ctx, p.node, only(relay, wantedKeysQuestion+"/"+string(argument)))
	answer, ok := answers[relay]
	if !ok {
		return answer, errNoAnswer
	}
	return answer, nil
}

func (p keyPeers) Notify(relay, scopeID string) {
	cluster.Ask[bool](context.Background(), p.node, only(relay, newKeysQuestion+"/"+scopeID+"/"+p.node.Name))
}

// only returns the argument of cluster.Ask for a question to one relay.
func only(relay, question string) func(string) string {
	return func(other string) string {
		if other == relay {
			return question
		}
		return ""
	}
}

func (n *Node) answerWantedKeys(argument string) any {
	var q audience.KeyQuestion
	if json.Unmarshal([]byte(argument), &q) != nil {
		return nil
	}
	answer, err := n.relay.WantedKeys().Answer(q)
	if err != nil {
		return nil
	}
	return answer
}

func (n *Node) answerNewKeys(argument string) any {
	scopeID, relay, _ := strings.Cut(argument, "/")
	n.relay.WantedKeys().Notified(relay, scopeID)
	return true
}

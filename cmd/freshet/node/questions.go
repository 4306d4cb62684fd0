package node

import (
	"context"
	"strings"

	"freshet/cluster"
	"freshet/cmd/freshet/internal/acme"
	"freshet/cmd/freshet/internal/catalog"
	"freshet/cmd/freshet/internal/tickets"
	"freshet/cmd/freshet/internal/trace"
	"freshet/relay/audience"
)

// What a node asks the others. Its feeds and the topic index have further questions.
const (
	censusQuestion      cluster.Question[struct{}, Census]                         = "census"
	subscribersQuestion cluster.Question[string, int]                              = "subscribers" // of a topic
	settingsQuestion    cluster.Question[struct{}, settingSums]                    = "settings"
	ticketKeysQuestion  cluster.Question[struct{}, []tickets.Key]                  = "ticket-keys"
	certificateQuestion cluster.Question[acme.Status, *acme.Answer]                = "certificate"
	topicListQuestion   cluster.Question[catalog.Query, []catalog.Topic]           = "topic-list"
	traceQuestion       cluster.Question[trace.Query, trace.Findings]              = "trace"
	audienceQuestion    cluster.Question[string, audience.Answer]                  = "audience" // after Answer.Next
	wantedKeysQuestion  cluster.Question[audience.KeyQuestion, audience.KeyAnswer] = "wanted-keys"
	newKeysQuestion     cluster.Question[string, bool]                             = "new-keys" // SCOPE/RELAY
)

func (n *Node) handleQuestions() {
	member, keys := n.member.Node, n.relay.WantedKeys()
	cluster.LoadQuestion.Handle(member, func(context.Context, struct{}) (int, error) { return n.relay.Subscribers(), nil })
	censusQuestion.Handle(member, func(context.Context, struct{}) (Census, error) { return n.census(), nil })
	subscribersQuestion.Handle(member, func(_ context.Context, topic string) (int, error) { return n.relay.SubscribersOf(topic), nil })
	settingsQuestion.Handle(member, func(context.Context, struct{}) (settingSums, error) { return *n.member.sums.Load(), nil })
	ticketKeysQuestion.Handle(member, n.ticketKeys)
	topicListQuestion.Handle(member, n.localTopics)
	traceQuestion.Handle(member, n.findings)
	audienceQuestion.Handle(member, func(_ context.Context, next string) (audience.Answer, error) { return n.relay.Audience(next), nil })
	wantedKeysQuestion.Handle(member, func(_ context.Context, q audience.KeyQuestion) (audience.KeyAnswer, error) { return keys.Answer(q) })
	newKeysQuestion.Handle(member, func(_ context.Context, notice string) (bool, error) {
		scopeID, relay, _ := strings.Cut(notice, "/")
		keys.Notified(relay, scopeID)
		return true, nil
	})
}

// peers implements audience.Peers, and its askAudience is an audience.Others.
type peers struct{ node *cluster.Node }

func (p peers) Names() []string { return p.node.PeerNames() }

func (p peers) Ask(ctx context.Context, relay string, q audience.KeyQuestion) (audience.KeyAnswer, error) {
	q.From = p.node.Name
	return wantedKeysQuestion.Ask(ctx, p.node, relay, q)
}

func (p peers) Notify(relay, scopeID string) {
	_, _ = newKeysQuestion.Ask(context.Background(), p.node, relay, scopeID+"/"+p.node.Name) // it asks within a second anyway
}

func (p peers) askAudience(ctx context.Context, next func(relay string) (next string, ask bool)) map[string]audience.Answer {
	return audienceQuestion.AskEach(ctx, p.node, next)
}

package feeds

import (
	"context"

	"freshet/origin/sse"
)

// The cluster knows a topic by the name of its log, see sse.LogName. The types here translate for
// templates, which knows topics only.

// topicNode is a templateNode that takes the names of topics. Feed is the exception: committer
// translates for it.
type topicNode struct{ templateNode }

func (n topicNode) End(ctx context.Context, topic string) error {
	return n.templateNode.End(ctx, sse.LogName(topic))
}

func (n topicNode) Want(topic, id string) { n.templateNode.Want(sse.LogName(topic), id) }

func (n topicNode) Unwant(topic string) { n.templateNode.Unwant(sse.LogName(topic)) }

func (n topicNode) SetOriginID(topic, id string) { n.templateNode.SetOriginID(sse.LogName(topic), id) }

func (n topicNode) Sourced(topic, to string, status int) {
	n.templateNode.Sourced(sse.LogName(topic), to, status)
}

// checkUpgraded refuses to pull a topic whose name an older owner would put into the template's URL
// unescaped.
func checkUpgraded(node feedsNode, topic string) error {
	if n, ok := node.(interface{ RequireUpgraded(string) error }); ok && !sse.PlainTopic(topic) {
		return n.RequireUpgraded("pulling a topic with characters other than A-Z a-z 0-9 . _ ~ - /")
	}
	return nil
}

// logSources passes the cluster's calls on with the names of topics.
type logSources struct{ topics *templates }

func (s logSources) Wanted(log, from, id string, known bool) {
	s.topics.Wanted(sse.TopicOfLog(log), from, id, known)
}

func (s logSources) Unwanted(log, from string) { s.topics.Unwanted(sse.TopicOfLog(log), from) }

func (s logSources) Sourced(log string, status int) { s.topics.Sourced(sse.TopicOfLog(log), status) }

// IsDerived is an optional method of cluster.Sources.
func (s logSources) IsDerived(topic string) bool {
	return s.topics.feeds.configured.Load().readsState(topic)
}

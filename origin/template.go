package origin

import (
	"strings"

	"freshet/origin/sse"
)

// expandURL puts a topic into a template's URL. Subscribers choose the topic, so everything except
// unreserved characters and the slash is percent-encoded: no name can add a query parameter.
func expandURL(template, prefix, topic string) string {
	return fill(template, sse.EscapeTopic(topic), sse.EscapeTopic(topic[len(prefix):]))
}

func fill(text, topic, name string) string {
	return strings.NewReplacer("{topic}", topic, "{name}", name).Replace(text)
}

package origin

import (
	"strings"

	"freshet/origin/sse"
)

// expandURL puts a topic into a template's URL. Subscribers choose the topic, so everything except
// unreserved characters and the slash is percent-encoded: no name can add a query parameter.
func expandURL(template, prefix, topic string) string {
	name := topic[len(prefix):]
	return strings.NewReplacer("{topic}", sse.EscapeTopic(topic), "{name}", sse.EscapeTopic(name)).Replace(template)
}

// expandText puts a topic into a text that is sent to the provider. A backslash keeps a placeholder as
// it is, as a GraphQL selection needs.
func expandText(text, prefix, topic string) string {
	name := topic[len(prefix):]
	return strings.NewReplacer(`\{topic}`, "{topic}", `\{name}`, "{name}", "{topic}", topic, "{name}", name).Replace(text)
}

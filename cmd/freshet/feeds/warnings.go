package feeds

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"freshet/cmd/freshet/config"
	"freshet/origin/sse"
)

// Warnings describes settings of feeds that are valid, but will not do what they seem to.
func Warnings(c *config.Config) (warnings []string) {
	for i, feed := range c.Feeds {
		if feed.MaxEvent > c.Limits.EventBytes && feed.MaxEvent != sse.DefaultMaxEvent {
			warnings = append(warnings, fmt.Sprintf(
				"feeds[%d].max_event is %v, but the relay refuses events above limits.event_bytes (%v): raise that, too",
				i, feed.MaxEvent, c.Limits.EventBytes))
		}
		if feed.Login.URL == "" && loginPlaceholder.MatchString(fmt.Sprint(feed.URL, feed.Template, feed.Headers, feed.Send)) {
			warnings = append(warnings, fmt.Sprintf("feeds[%d] has no login, so {login.PATH} is sent as written", i))
		}
		if most := keysOfTopic(c, feed.Topic); feed.Demand.On() && feed.Demand.Limit() > most {
			warnings = append(warnings, fmt.Sprintf(
				"feeds[%d].demand.max_keys is %d, but the state of %s keeps %d keys: raise topics.keys, or keys in its rule",
				i, feed.Demand.Limit(), feed.Topic, most))
		}
		if !feed.Demand.On() && feed.Poll > 0 && strings.Contains(fmt.Sprint(feed.URL), "{keys}") {
			warnings = append(warnings, fmt.Sprintf("feeds[%d] has no demand, so {keys} is sent as written", i))
		}
		warnings = append(warnings, sharingWarnings(i, c.Feeds)...)
	}
	return warnings
}

// keysOfTopic returns how many keys a topic's state keeps.
func keysOfTopic(c *config.Config, topic string) int {
	for _, rule := range c.Topics.Rules.List() {
		if sse.Matches(rule.Match, topic) {
			return *cmp.Or(rule.Keys, &c.Topics.Keys)
		}
	}
	return c.Topics.Keys
}

var loginPlaceholder = regexp.MustCompile(`\{login(_header)?\.`)

package warnings

import (
	"fmt"
	"strings"

	"freshet/cmd/freshet/config"
)

// idleVersions describes the rules whose version covers topics of a feed or a view.
func idleVersions(c *config.Config) (warnings []string) {
	rules := c.Topics.Rules.List()
	warn := func(pattern, writer string) {
		for i, rule := range rules {
			coversAll := includes(rule.Match, pattern)
			if rule.Version != "" && (coversAll || includes(pattern, rule.Match)) {
				warnings = append(warnings, fmt.Sprintf(
					"topics.rules[%d].version applies only to publishers, but %s writes to topics of this rule: its events always pass", i, writer))
			}
			if coversAll { // only the first match applies
				return
			}
		}
	}
	for i := range c.Feeds {
		for _, pattern := range topicsOfFeed(&c.Feeds[i]) {
			warn(pattern, fmt.Sprintf("feeds[%d]", i))
		}
	}
	for i, view := range c.Views {
		warn(view.Outputs(), fmt.Sprintf("views[%d]", i))
	}
	return warnings
}

// topicsOfFeed returns the topics that a feed can write to, as names or as prefixes with a final "*".
func topicsOfFeed(f *config.Feed) (patterns []string) {
	for _, topic := range f.AllTopics() {
		if fixed, _, hasPlaceholder := strings.Cut(topic, "{"); hasPlaceholder {
			topic = fixed + "*"
		}
		if topic != "" {
			patterns = append(patterns, topic)
		}
	}
	if f.Prefix != "" {
		patterns = append(patterns, f.Prefix+"*")
	}
	return patterns
}

// includes reports whether pattern a has all topics of pattern b.
func includes(a, b string) bool {
	prefix, isWild := strings.CutSuffix(a, "*")
	return a == b || isWild && strings.HasPrefix(b, prefix)
}

package feeds

import (
	"fmt"
	"regexp"
	"slices"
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
		if sharesKeys(i, c.Feeds) {
			warnings = append(warnings, fmt.Sprintf(
				"feeds[%d] polls into the same topic and keys as another feed, so a key that vanishes during a failover is not removed: "+
					"give each feed's event_key its own prefix, and a transform its own topics", i))
		}
	}
	return warnings
}

var loginPlaceholder = regexp.MustCompile(`\{login(_header)?\.`)

var placeholder = regexp.MustCompile(`\{.*`)

// sharesKeys reports whether a polled feed cannot tell its own keys from another feed's.
func sharesKeys(i int, feeds []config.Feed) bool {
	overlap := func(a, b string) bool {
		fixedA, fixedB := placeholder.ReplaceAllString(a, ""), placeholder.ReplaceAllString(b, "")
		return a == b || fixedA != a && strings.HasPrefix(fixedB, fixedA) || fixedB != b && strings.HasPrefix(fixedA, fixedB)
	}
	keys := func(f config.Feed) string {
		if f.Transform != "" {
			return "{any}"
		}
		return f.EventKey
	}
	topics := func(f config.Feed) []string {
		if f.Transform != "" && f.Prefix != "" && f.Template == "" {
			return append(f.AllTopics(), f.Prefix+"{any}")
		}
		return f.AllTopics()
	}
	polled := feeds[i]
	for k, other := range feeds {
		if k == i || polled.Poll == 0 || keys(polled) == "" || keys(other) == "" || !overlap(keys(polled), keys(other)) {
			continue
		}
		for _, topic := range topics(polled) {
			if slices.ContainsFunc(topics(other), func(t string) bool { return overlap(topic, t) }) {
				return true
			}
		}
	}
	return false
}

package feeds

import (
	"fmt"
	"regexp"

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
		warnings = append(warnings, sharingWarnings(i, c.Feeds)...)
	}
	return warnings
}

var loginPlaceholder = regexp.MustCompile(`\{login(_header)?\.`)

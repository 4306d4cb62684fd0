package warnings

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/transform"
	"freshet/origin/sse"
)

// traps describes settings that are valid, but do not work as their author will expect.
func traps(c *config.Config) (warnings []string) {
	if lacksExpect(&c.Cluster) {
		warnings = append(warnings, "cluster.expect is not set, so a relay that starts without reaching the others "+
			"serves old or empty topics as current: set it to a majority of the relays, such as 2 of 3")
	}
	if lacksKey(&c.Cluster) {
		warnings = append(warnings, "cluster.key is not set, so gossip listens on loopback and relays on other machines cannot join: "+
			`set it or FRESHET_CLUSTER_KEY to what "freshet key" prints`)
	}
	if c.Listen.AdminIsExposed() {
		warnings = append(warnings, fmt.Sprintf(
			"listen.admin (%s) has no token, so anyone who reaches it can revoke tokens, reload and list topics: set listen.admin_token", c.Listen.Admin))
	}
	for i := range c.Feeds {
		if feed := &c.Feeds[i]; hasConstantKey(feed) {
			warnings = append(warnings, fmt.Sprintf(
				"feeds[%d].event_key is the text %q, so all events have the same key: for a field of the message, write %q",
				i, feed.EventKey, "{"+feed.EventKey+"}"))
		}
	}
	rules := c.Topics.Rules.List()
	for i, rule := range rules {
		for j, earlier := range rules[:i] {
			if sse.Matches(earlier.Match, rule.Match) {
				warnings = append(warnings, fmt.Sprintf(
					"topics.rules[%d] has no effect: only the first match applies, and topics.rules[%d] (%s) matches all of %s; merge the two, or put the narrower one first",
					i, j, earlier.Match, rule.Match))
				break
			}
		}
	}
	for i, view := range c.Views {
		if transform.IgnoresRemovals(view.Transform) {
			warnings = append(warnings, fmt.Sprintf(
				"views[%d].transform never reads $remove, so a key that is removed from the source stays in the output: add remove: $remove", i))
		}
	}
	return warnings
}

// lacksExpect reports whether a relay could start alone and own topics. An edge owns none.
func lacksExpect(c *config.Cluster) bool {
	return c.On() && c.Expect == 0 && c.Role != "edge"
}

// lacksKey reports whether a cluster has no key, unless it is plainly meant for one machine.
func lacksKey(c *config.Cluster) bool {
	if !c.On() || len(c.Key) > 0 {
		return false
	}
	addresses := slices.DeleteFunc(append([]string{c.Gossip, c.Advertise}, c.Join...), func(address string) bool { return address == "" })
	return len(addresses) == 0 || slices.ContainsFunc(addresses, isRemote)
}

// isRemote reports whether HOST or HOST:PORT may be another machine.
func isRemote(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = strings.Trim(address, "[]")
	}
	ip, _ := netip.ParseAddr(host)
	return host != "localhost" && !ip.IsLoopback()
}

// hasConstantKey reports whether event_key probably lacks its braces. One key is usual where the
// message chooses the topic, and for a poll of a single value.
func hasConstantKey(f *config.Feed) bool {
	pollsOneValue := f.Poll > 0 && f.Each == ""
	return f.EventKey != "" && !strings.Contains(f.EventKey, "{") && !f.MapsTopics() && !pollsOneValue
}

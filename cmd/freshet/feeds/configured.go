package feeds

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"

	"freshet/cmd/freshet/config"
	"freshet/origin"
	"freshet/origin/sse"
)

// configured has the feeds of the configuration. It is immutable.
type configured struct {
	steady    map[string]*origin.Source // feeds of one topic or a prefix, by the names of their logs
	templates []*origin.Source          // the longest prefix first
	settings  map[*origin.Source]settings
	histories map[*origin.Source]origin.History // of the sources whose origin can be read again
}

// settings are what a source is made from.
type settings struct {
	feed        config.Feed
	authorities []byte // the content of the file feed.CA, which a source reads only once
	sharedKeys  bool   // see sharesKeys
}

func settingsOf(feed config.Feed) settings {
	authorities, _ := os.ReadFile(feed.CA) // newSource returns the error
	return settings{feed: feed, authorities: authorities}
}

// configure makes the sources of these feeds. It keeps the sources of feeds whose settings have not changed.
func (f *Feeds) configure(list []config.Feed) (*configured, error) {
	now := f.configured.Load()
	next := &configured{steady: map[string]*origin.Source{}, settings: map[*origin.Source]settings{}, histories: map[*origin.Source]origin.History{}}
	var all []error
	for i, feed := range list {
		name := sharedName(feed, list)
		made := settingsOf(feed)
		made.sharedKeys = sharesKeys(i, list)
		source := now.find(name, made)
		history := now.histories[source]
		if source == nil {
			var err error
			if source, history, err = newSource(feed, f.log.With("feed", name)); err != nil {
				all = append(all, fmt.Errorf("feeds[%d]: %w", i, err))
				continue
			}
			source.Name, source.Logger, source.Metrics = name, f.log, f.origins
			source.SharedKeys = made.sharedKeys
			if plan := planOf(source); plan != nil {
				plan.ShareWith(f.neighboursOf(source))
			}
		}
		if next.settings[source] = made; history != nil {
			next.histories[source] = history
		}
		if feed.Template != "" {
			next.templates = append(next.templates, source)
			continue
		}
		if next.steady[feedLog+name] != nil {
			all = append(all, fmt.Errorf("feeds[%d]: another feed is known as %q: give each a name of its own, the same at all relays", i, name))
		}
		next.steady[feedLog+name] = source
	}
	slices.SortStableFunc(next.templates, func(a, b *origin.Source) int { return len(b.Prefix) - len(a.Prefix) })
	return next, errors.Join(all...)
}

// find returns the source with this name and these settings, or nil.
func (c *configured) find(name string, made settings) *origin.Source {
	for source, before := range c.settings {
		if source.Name == name && reflect.DeepEqual(before, made) {
			return source
		}
	}
	return nil
}

func (c *configured) has(source *origin.Source) bool {
	_, has := c.settings[source]
	return has
}

// sharedName returns the name by which all relays of a cluster know a feed, in whatever order they list their feeds.
// That is its own name, or else its topic or prefix. If several feeds have the same one, a hash of the URLs is added;
// the URLs themselves can contain secrets.
func sharedName(c config.Feed, all []config.Feed) string {
	name := func(f config.Feed) string { return cmp.Or(f.Name, f.Topic, f.Prefix, "*") }
	same := 0
	for _, other := range all {
		if name(other) == name(c) {
			same++
		}
	}
	if c.Name != "" || same == 1 {
		return name(c)
	}
	sum := sha256.Sum256([]byte(cmp.Or(strings.Join(c.URL, " "), c.Template)))
	return fmt.Sprintf("%s#%x", name(c), sum[:4])
}

// template returns the template with the longest prefix of a topic. It returns nil if there is none, if a steady feed
// has the topic, and for the relay's own topics.
func (c *configured) template(topic string) *origin.Source {
	if len(c.templates) == 0 || strings.HasPrefix(topic, sse.ReservedTopics) {
		return nil
	}
	for _, s := range c.steady {
		if brings(s, topic) {
			return nil
		}
	}
	for _, source := range c.templates {
		if strings.HasPrefix(topic, source.Prefix) {
			return source
		}
	}
	return nil
}

// polls reports whether a poll that lists its whole state each time can have events of the topic. It
// removes its keys itself, so they must not expire.
func (c *configured) polls(topic string) bool {
	listsAll := func(s *origin.Source) bool {
		feed := c.settings[s].feed
		return feed.Poll > 0 && feed.Updates == ""
	}
	return c.hasFeed(topic, listsAll)
}

// readsState reports whether a feed needs a topic's state to patch its values, or to remove its vanished keys.
func (c *configured) readsState(topic string) bool {
	reads := func(s *origin.Source) bool {
		feed := c.settings[s].feed
		mayPatch := feed.Updates == config.UpdatesMerge || feed.Transform != ""
		hasSnapshots := feed.Snapshot != "" || feed.SnapshotURL != ""
		mayRemove := hasSnapshots || feed.Poll > 0 || feed.Demand.On()
		return mayPatch || mayRemove
	}
	return c.hasFeed(topic, reads)
}

// hasFeed reports whether any feed of a topic matches. matches also gets nil if the topic has no template.
func (c *configured) hasFeed(topic string, matches func(*origin.Source) bool) bool {
	for _, s := range c.steady {
		if matches(s) && brings(s, topic) {
			return true
		}
	}
	return matches(c.template(topic))
}

// brings reports whether the source of a steady feed can have events of the topic.
func brings(s *origin.Source, topic string) bool {
	names, prefixes := s.Topics()
	return slices.Contains(names, topic) ||
		slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(topic, prefix) })
}

// overlaps reports whether the source of a steady feed can have events of a topic with the prefix.
func overlaps(s *origin.Source, prefix string) bool {
	names, prefixes := s.Topics()
	below := func(name string) bool { return strings.HasPrefix(name, prefix) }
	return brings(s, prefix) || slices.ContainsFunc(names, below) || slices.ContainsFunc(prefixes, below)
}

// history returns the History for a topic, and the name of the feed's log; nil = the topic's origin cannot be read
// again.
func (c *configured) history(topic string) (history origin.History, log string) {
	for log, s := range c.steady {
		if h := c.histories[s]; h != nil && brings(s, topic) {
			return h, log
		}
	}
	return nil, ""
}

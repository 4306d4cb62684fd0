package feeds

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/keyplan"
	"freshet/origin"
	"freshet/origin/sse"
)

// sharingWarnings describes what a feed cannot do because another one may write to its topics.
func sharingWarnings(i int, feeds []config.Feed) (warnings []string) {
	if sharesKeys(i, feeds) {
		warnings = append(warnings, fmt.Sprintf(
			"feeds[%d] may write to the same topic and keys as another feed, and would then mark a key that vanishes during a failover as "+
				"partial, not remove it: give each feed's event_key its own prefix, and a transform its own topics", i))
	}
	if feeds[i].Snapshot != "" && feeds[i].Updates == "" && len(neighbours(i, feeds)) > 0 {
		warnings = append(warnings, fmt.Sprintf(
			"feeds[%d] may share a topic with another feed, whose state would then keep only the newest event of each key, "+
				"not a snapshot and its changes: give the items keys, and set updates", i))
	}
	return warnings
}

// sharesKeys reports whether a feed that removes vanished keys cannot tell its own from another feed's.
func sharesKeys(i int, feeds []config.Feed) bool {
	feed := feeds[i]
	hasSnapshots := feed.Snapshot != "" || feed.SnapshotURL != "" || strings.Contains(feed.Transform, "snapshot")
	removes := feed.Poll > 0 || hasSnapshots
	knowsItsKeys := feed.Poll > 0 && feed.Demand.On()
	if !removes || knowsItsKeys || keyPattern(feed) == "" {
		return false
	}
	return slices.ContainsFunc(neighbours(i, feeds), func(other config.Feed) bool {
		return keyPattern(other) != "" && patternsOverlap(keyPattern(feed), keyPattern(other))
	})
}

// neighbours returns the other feeds that may write to a topic of feeds[i].
func neighbours(i int, feeds []config.Feed) (others []config.Feed) {
	for k, other := range feeds {
		isShared := func(topic string) bool {
			return slices.ContainsFunc(topicPatterns(other), func(t string) bool { return patternsOverlap(topic, t) })
		}
		if k != i && slices.ContainsFunc(topicPatterns(feeds[i]), isShared) {
			others = append(others, other)
		}
	}
	return others
}

const anyText = "{any}"

// keyPattern returns the form of a feed's keys; "" = it has none.
func keyPattern(f config.Feed) string {
	originHasKeys := f.Poll == 0 && f.Format != "json" && f.Kind() != config.WebSocket
	if f.Transform != "" || f.EventKey == "" && originHasKeys {
		return anyText
	}
	return f.EventKey
}

func topicPatterns(f config.Feed) []string {
	if f.Prefix != "" && f.Template == "" {
		return append(f.AllTopics(), f.Prefix+anyText)
	}
	return f.AllTopics()
}

var placeholder = regexp.MustCompile(`\{.*`)

// patternsOverlap reports whether two texts with placeholders may yield the same name.
func patternsOverlap(a, b string) bool {
	mayYield := func(pattern, other string) bool {
		fixed := placeholder.ReplaceAllString(pattern, "")
		return fixed != pattern && strings.HasPrefix(placeholder.ReplaceAllString(other, ""), fixed)
	}
	return a != "" && b != "" && (a == b || mayYield(a, b) || mayYield(b, a))
}

// Shares is an optional method of origin.Index. It reports whether another configured feed names the
// topic, or has written to it. If the log cannot tell, one that may have is enough.
func (x index) Shares(ctx context.Context, topic string) bool {
	var others []string
	for log, source := range x.all.configured.Load().steady {
		if log == x.log || !brings(source, topic) {
			continue
		}
		if names, _ := source.Topics(); slices.Contains(names, topic) {
			return true
		}
		others = append(others, log)
	}
	if len(others) == 0 {
		return false
	}
	states := x.all.states
	hold := states.node.Hold(sse.LogName(topic))
	defer hold.Release()
	if states.relay.Topics().CompleteLog(topic) == nil {
		_, _ = states.State(ctx, topic, "") // it waits for the log, and Inspect shows whether that has come
	}
	log, err := states.node.Inspect(ctx, sse.LogName(topic))
	if err != nil || log.Ring == nil {
		return true
	}
	return slices.ContainsFunc(log.Feeds, func(feed string) bool { return slices.Contains(others, feed) })
}

// neighboursOf returns the claims of the other feeds with demand on a source's topic, also after a reload.
func (f *Feeds) neighboursOf(source *origin.Source) keyplan.Neighbours {
	return func(key string) (always, allowed bool) {
		for _, other := range f.configured.Load().steady {
			if plan := planOf(other); plan != nil && other.Name != source.Name && other.Topic == source.Topic {
				isAlways, isAllowed := plan.Claims(key)
				always, allowed = always || isAlways, allowed || isAllowed
			}
		}
		return always, allowed
	}
}

// KeyTTL is an optional method of origin.Store. It returns the topic's key_ttl.
func (s *states) KeyTTL(topic string) time.Duration {
	rules := s.relay.Topics().Rules()
	if rules == nil {
		return 0
	}
	return rules.For(topic).KeyTTL
}

package origin

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"freshet/origin/internal/health"
	"freshet/origin/sse"
)

// A scope says which topics a pull writes to, and takes its reports: for the log, the metrics and its health.
type scope struct {
	source *Source

	topic  string // of all events; "" = each event names its own
	urls   []string
	log    *slog.Logger
	level  slog.Level      // for log lines about normal changes
	health *health.Monitor // any goroutine may use it
	lag    *lag            // any goroutine may use it
	isOpen bool            // it counts as an open stream
}

// foreignTopic says why address refuses a topic.
func foreignTopic(topic string) error {
	if _, err := sse.ParseTopic(topic); err != nil && topic != "" {
		return fmt.Errorf("the event names the invalid topic %q: %w", topic, err)
	}
	return fmt.Errorf("the event names no valid topic below the feed's prefix: %q", topic)
}

// address returns the event's topic, or "" if the event names none, or one that does not belong to the feed.
func (sc *scope) address(e *sse.Event) string {
	if sc.topic != "" {
		return sc.topic
	}
	below := func(prefix string) bool { return strings.HasPrefix(e.Topic, prefix) }
	if e.Topic == "" || !slices.ContainsFunc(sc.source.prefixes, below) && !slices.Contains(sc.source.names, e.Topic) {
		return ""
	}
	topic, _ := sse.ParseTopic(e.Topic) // "" if it is invalid
	return topic
}

// constantTopics returns the topics that every message of the pull is about.
func (sc *scope) constantTopics() []string {
	if sc.topic != "" {
		return []string{sc.topic}
	}
	return sc.source.names
}

func (sc *scope) isNamed(topic string) bool { return slices.Contains(sc.constantTopics(), topic) }

// storedTopics returns the topics that this pull or an earlier one may have written to.
func (sc *scope) storedTopics(ctx context.Context, keyed bool) []string {
	topics := slices.Clone(sc.constantTopics())
	if sc.topic == "" && sc.source.Store != nil {
		for _, prefix := range sc.source.prefixes {
			topics = append(topics, sc.source.Store.Topics(ctx, prefix, keyed)...)
		}
	}
	return topics
}

// topicsWithReaders returns the topics that the feed names, and those that have viewers.
func (sc *scope) topicsWithReaders(ctx context.Context) ([]string, error) {
	topics := slices.Clone(sc.constantTopics())
	index := sc.source.optional.viewers
	if sc.topic != "" || index == nil {
		return topics, nil
	}
	for _, prefix := range sc.source.prefixes {
		watched, err := index.Watched(ctx, prefix)
		if err != nil {
			return nil, fmt.Errorf("list the topics with viewers: %w", err)
		}
		topics = append(topics, watched...)
	}
	return topics, nil
}

// writtenTopics returns the feed's topics below its prefixes, except those that end with an ordinary gap.
func (sc *scope) writtenTopics(ctx context.Context) (topics []string, err error) {
	index := sc.source.Index
	if index == nil {
		return sc.storedTopics(ctx, false), nil
	}
	for _, prefix := range sc.source.prefixes {
		listed, err := index.Ungapped(ctx, prefix)
		if err != nil {
			return nil, fmt.Errorf("list the topics for a gap: %w", err)
		}
		topics = append(topics, listed...)
	}
	return topics, nil
}

// shares reports whether another feed writes to a topic.
func (sc *scope) shares(ctx context.Context, topic string) bool {
	if index := sc.source.optional.sharing; index != nil {
		return index.Shares(ctx, topic)
	}
	return sc.source.SharedKeys
}

// countOpen says whether the pull has a connection, or needs none.
func (sc *scope) countOpen(isOpen bool) {
	if isOpen && !sc.isOpen {
		sc.source.Metrics.open.Inc()
	} else if !isOpen && sc.isOpen {
		sc.source.Metrics.open.Dec()
	}
	sc.isOpen = isOpen
}

// noteLate is called by the queue, perhaps while the pull is committing.
func (sc *scope) noteLate(isLate bool) {
	sc.health.SetLate(isLate)
	switch {
	case sc.source.Template != "" && !sc.source.mayWarn():
	case isLate:
		sc.log.Warn("feed fell behind", "error", health.ErrLate)
	default:
		sc.log.Log(context.Background(), sc.level, "feed caught up")
	}
}

package feeds

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"freshet/cmd/freshet/config"
	"freshet/origin"
	"freshet/origin/sse"
)

// An archive is the topic.Archive of a relay. It reads the logs of the origins again, for feeds where that is possible.
type archive struct {
	feeds *Feeds
	most  origin.Range // limits for one topic
}

// For a topic, the archive reads at most archiveTimes as much as a ring keeps, and at most 1/archiveShare of the memory
// for all topics.
const (
	archiveTimes = 4
	archiveShare = 16
)

func newArchive(f *Feeds, c *config.Config) *archive {
	return &archive{f, origin.Range{
		Events: archiveTimes * c.Topics.Events,
		Bytes:  int(min(archiveTimes*c.Topics.Bytes, c.Limits.Memory/archiveShare)),
	}}
}

// Has implements topic.Archive.
func (a *archive) Has(topic string) bool {
	history, _ := a.feeds.configured.Load().history(topic)
	return history != nil
}

// Read implements topic.Archive.
func (a *archive) Read(ctx context.Context, topic string, before func() string) (events []sse.Event, whole bool, err error) {
	history, log := a.feeds.configured.Load().history(topic)
	if history == nil {
		return nil, false, errors.New("no feed has the topic any more")
	}
	// Events up to the recorded cursor are in the topics' logs. A relay that has just started gets the cursor soon.
	place, feed := "", a.feeds.steadyFeed(log)
	if !feed.idle && !feed.await(ctx, func() bool { place = feed.place.Cursor; return place != "" }) {
		return nil, false, errors.New("no relay has read the feed yet")
	}
	r, first := a.most, before()
	if r.Until = cmp.Or(first, place); r.Until == "" {
		return nil, false, errors.New("this relay does not know how far the feed was read")
	}
	past, err := history.Read(ctx, topic, r)
	ended := func(e sse.Event) bool { return e.Type == sse.TypeEnd }
	if end := slices.IndexFunc(past.Events, ended); end >= 0 && first == "" { // the topic ended before the running relays read the feed
		return past.Events[:end], past.Whole, a.feeds.node.End(ctx, sse.LogName(topic))
	}
	if n := len(past.Events); err == nil && first != "" {
		if n == 0 || past.Events[n-1].ID != first {
			return nil, false, errors.New("the origin has lost events that the log has")
		}
		past.Events = past.Events[:n-1]
	}
	return past.Events, past.Whole, err
}

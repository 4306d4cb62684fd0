package feeds

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"freshet/origin"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

// After a restore, a feed's topics end with a gap, since events may have followed the backup. The cursor is as old as
// the topics. If the origin proves that it continues exactly there, nothing is lost. The feed then publishes the
// stored values again, ahead of the replay, which clears their marks at every relay, mirror and client.
//
// A replay counts as complete if it begins with the next consecutive id, or if the response echoes Last-Event-ID.
// Marks clear only key by key for templates, for topics with a snapshot, and in a cluster for feeds with a mapping
// or a prefix.

// restatedAtOnce is how many values go into one commit.
const restatedAtOnce = 256

// A resumption is where the first pull of this process began.
type resumption struct {
	source     *origin.Source // nil = this is a later pull
	cursor     string
	recordedAt time.Time // when the cursor was first recorded
}

// Replays is an optional method of origin.Log.
func (f *steadyFeed) Replays(ctx context.Context) {
	if f.resumed.source == nil {
		return
	}
	topics, prefixes := f.resumed.source.Topics()
	if f.store.node.Alone {
		for _, prefix := range prefixes {
			topics = slices.Concat(topics, f.topics.NamesWithPrefix(prefix, true))
		}
	}
	for _, topic := range topics {
		for values := range slices.Chunk(f.restoredValues(ctx, topic), restatedAtOnce) {
			if _, _, err := f.Append(ctx, topic, values); err != nil {
				f.log.Warn("restored values stay marked", "topic", topic, "error", err)
				return
			}
		}
	}
}

// restoredValues returns a topic's values if only a restore has marked them, and they include all events up to the cursor.
func (f *steadyFeed) restoredValues(ctx context.Context, topic string) []sse.Event {
	in, err := f.store.node.Inspect(ctx, sse.LogName(topic))
	if err != nil || in.Ring == nil || in.Ring.HasSnapshot() || !slices.Equal(in.Feeds, []string{f.topic}) {
		return nil
	}
	ring := in.Ring
	// The relays of a cluster have backups of different ages, so there the topic must show the cursor.
	_, hasCursor := ring.Lookup(f.resumed.cursor)
	restoredAt, isRestored := endsWithRestore(ring)
	if !isRestored || f.resumed.recordedAt.After(restoredAt) || !f.store.node.Alone && !hasCursor {
		return nil
	}
	values := slices.DeleteFunc(stateOf(ring).Events, func(e sse.Event) bool { return e.Key == "" || e.Remove })
	for i := range values {
		values[i].ID = ""
	}
	return values
}

// endsWithRestore reports whether a ring's newest event is the gap of a restore that found no value marked. That gap
// names the position before it, where a feed's own has the origin's id.
func endsWithRestore(ring *ringbuf.Ring) (committed time.Time, ok bool) {
	head, ok := ring.At(ring.Head())
	if !ok || !ring.EndsWithGap() {
		return time.Time{}, false
	}
	var decoder sse.Decoder
	var e sse.Event
	var gap ringbuf.Gap
	decoder.Feed(head.Wire)
	if !decoder.Next(&e) || json.Unmarshal(e.Data, &gap) != nil {
		return time.Time{}, false
	}
	return head.Commit, gap.LastEventID == ring.Before(ringbuf.CursorAfter(head.At.Seq-1)).String()
}

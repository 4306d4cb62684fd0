package feeds

import (
	"context"
	"slices"
	"time"

	"freshet/origin/sse"
	"freshet/ringbuf"
)

// A pull without a cursor resumes after its topic's newest event: a template's has no record, and a steady
// one can end between its first events and its first cursor. This file reads the ids for that.

const (
	loadTimeout = 2 * time.Second // the feed is not connected meanwhile
	tailLength  = 1024            // ids from which a pull learns whether they count
)

// Tail is an optional method of origin.Log.
func (ts *templates) Tail(_ context.Context, topic string) []string {
	newest, given := ts.logs.Newest(topic)
	if !given {
		return nil
	}
	if ring := ts.logs.CompleteLog(topic); ring != nil {
		return tailOf(ring, ring.Head())
	}
	return []string{newest}
}

// Tail is an optional method of origin.Log. Another feed's id means nothing to the origin. A publisher's counts
// only before any feed has written, since a feed may take over a publisher's topic.
func (f *steadyFeed) Tail(ctx context.Context, topic string) []string {
	if f.mayLackCursor {
		f.loadTopic(ctx, topic)
	}
	if _, given := f.topics.Newest(topic); !given {
		return nil
	}
	in, err := f.store.node.Inspect(ctx, sse.LogName(topic))
	if err != nil || in.Ring == nil {
		return nil
	}
	head := in.Ring.Head()
	isForeign := len(in.Feeds) > 0 && in.HeadFeed != f.topic
	if isForeign || head.Seq != in.Head {
		return nil
	}
	ids := tailOf(in.Ring, head)
	if len(in.Feeds) != 1 { // the earlier ones may be another writer's
		return ids[len(ids)-1:]
	}
	return ids
}

// loadTopic brings a topic's log to this relay, if a feed has written to it.
func (f *steadyFeed) loadTopic(ctx context.Context, topic string) {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	written, _ := f.index.Ungapped(ctx, topic)
	if slices.Contains(written, topic) {
		_, _ = f.store.CurrentState(ctx, topic, "") // after an error, Tail finds nothing
	}
}

// tailOf returns the ids of a ring's last events up to head, which may be evicted. Those that a relay gave are empty.
func tailOf(ring *ringbuf.Ring, head ringbuf.Position) (ids []string) {
	for at := ring.Last(tailLength); ; {
		e, _, ok := ring.Step(&at)
		switch {
		case !ok || e.At.Seq >= head.Seq:
			if id := ring.ID(head); id != head.String() {
				return append(ids, id)
			}
			return append(ids, "")
		case e.OwnID:
			ids = append(ids, string(e.ID))
		case ringbuf.HeaderOf(e.Body).Op == ringbuf.OpControl: // a gap, behind which ids may skip
			ids = append(ids, "")
		}
	}
}

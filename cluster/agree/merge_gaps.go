package agree

import (
	"slices"
	"strings"

	"freshet/origin/sse"
	"freshet/ringbuf"
)

// A merge can reveal that some subscribers have missed events, without saying which subscribers. The
// owner then appends a freshet.gap to the log, where everybody who may be affected has yet to read.
// Its last_event_id and oldest_id are empty. The causes:
//
//   - One side evicted events before the merge. The other side's subscribers get the gap.
//   - One side's log is too old to compare, so nobody knows whether the other side has had its events.
//   - A subscriber resumed with an origin's id that both sides had after different events, or the sides
//     used one id for different events. No relay knows who changed sides, so all get the gap.
//   - Either side has forgotten a value or a removal since the fork, so a key may be stale. A log
//     remembers the removals in its ring, and up to topics.keys older ones.
//   - The merge disturbs the events after a feed's snapshot, or a published snapshot has repaired a
//     partial state on the side whose log is replaced.
//
// The last two also make the state partial, until the next snapshot. There is no gap for the events of a
// feed without ids, which both sides are assumed to have pulled.

// valueOnly marks offered entries that are not to be appended. Relays of every version drop an entry
// of a feed without ids.
var valueOnly = FeedMark{Name: "state:"}

// hasSubscribers reports whether clients read the log. The cluster's own logs are named KIND:NAME.
func (t *topic) hasSubscribers() bool { return !strings.Contains(t.name, ":") }

// gapEntry returns a freshet.gap. Those with the same cause have the same key.
func (t *topic) gapEntry(reason ringbuf.GapReason, cause string) Entry {
	key := KeyOf("gap\x00" + cause)
	key[0] |= relayGiven
	return Entry{Key: key, Kind: Gap, Body: t.gapBody(reason, nil)}
}

// gapBody returns the body of a freshet.gap for one key, or with nil for all.
func (t *topic) gapBody(reason ringbuf.GapReason, key *string) []byte {
	return ringbuf.Gap{Topic: sse.TopicOfLog(t.name), Reason: reason, Key: key}.Body()
}

// appendGap appends a freshet.gap unless the log has one for the same cause.
func (r *Relay) appendGap(t *topic, cause string) {
	e, l := t.gapEntry(ringbuf.GapUnknown, cause), t.target()
	if _, told := l.findPublication(&e.Key, 0); told == nil && t.hasSubscribers() && !t.ended().Erased() {
		r.appendMerged(t, e)
	}
}

// incomparable is valueOnly for the values of a log that is too old to compare.
var incomparable = FeedMark{Name: "incomparable:"}

// keepLostBranch is keepUnmerged for a log that a copy replaces. Events that are too old to compare are not offered,
// since subscribers would get them again. Like evicted ones, they leave their values and a gap.
func (r *Relay) keepLostBranch(t *topic, c *Copy) {
	l := t.target()
	if c.Common > 0 || t.holed() {
		t.keepUnmerged(l, c.Common)
		return
	}
	fork, isShared := common(l.spans, l.head(), c.Lineage, c.Base) // the sender saw only the recent epochs
	if isShared || !t.hasSubscribers() {
		t.keepUnmerged(l, fork)
		return
	}
	upTo, first := r.incomparableUpTo(t, c), len(t.unmerged)
	l.evict(upTo)
	t.keepUnmerged(l, 0)
	for i := first; i < len(t.unmerged); i++ {
		if e := &t.unmerged[i]; e.Seq <= upTo && e.Feed == valueOnly && !ringbuf.IsControl(e.Body) {
			e.Feed = incomparable
		}
	}
}

// keepUnmerged sets aside what a log that has lost holds after the fork, to offer it to the owner.
func (t *topic) keepUnmerged(l *Log, fork uint64) {
	kept := make(map[Position]bool, len(t.unmerged))
	for i := range t.unmerged {
		kept[t.unmerged[i].Position] = true
	}
	entries := t.withLabels(l, append(t.evictedSince(l, fork), l.after(fork, l.head())...))
	t.unmerged = append(t.unmerged, slices.DeleteFunc(entries, func(e Entry) bool { return kept[e.Position] })...)
	t.unmergedPartial = t.unmergedPartial || l.forgotChangeAfter(fork)
}

// evictedSince returns what stands in for the evicted events of a lost branch: the values and
// removals that the state has kept, and a gap. The gap takes the position of the last evicted event,
// so the branch's own subscribers skip it, as does an owner that got the events from another relay.
func (t *topic) evictedSince(l *Log, fork uint64) (entries []Entry) {
	if fork >= l.base || !t.hasSubscribers() || l.ended.Erased() {
		return nil
	}
	reason := ringbuf.GapEvicted
	if l.ring != nil {
		state := l.ring.Checkpoint(ringbuf.CursorAfter(l.base))
		if seq := state.Horizon.Gap; fork < seq && seq <= l.base {
			reason = ringbuf.GapOrigin // it stands in for that gap too
		}
		for _, event := range state.Events {
			if e := l.stateEntry(event); e.Seq > fork {
				e.Feed = valueOnly
				entries = append(entries, e)
			}
		}
	}
	gap := t.gapEntry(reason, l.position(l.base).String())
	if gap.Position = l.position(l.base); l.onlyFeedsEvictedSince(fork) {
		gap.Feed = valueOnly
	}
	return append(entries, gap)
}

// onlyFeedsEvictedSince reports whether all evicted events after seq are known to be from feeds,
// which the other side of a partition has probably pulled too.
func (l *Log) onlyFeedsEvictedSince(seq uint64) bool { return l.onlyFeedsBetween(seq, l.base) }

// onlyFeedsBetween reports whether all events after seq, up to and including last, are known to be from feeds.
func (l *Log) onlyFeedsBetween(seq, last uint64) bool {
	for number := l.runs.find(seq + 1); seq < last; number++ {
		x := l.runs.byNumber(number)
		if x == nil || x.At.Seq > seq+1 || l.rare == nil || l.rare.feeds[x.Key].Name == "" {
			return false
		}
		seq = x.last()
	}
	return true
}

// pulledToo reports whether this side has pulled the evicted part of a lost branch itself, judging
// by the events that follow it. A feed without ids is assumed to be pulled on both sides.
func (l *Log) pulledToo(following []Entry) bool {
	if len(following) == 0 || following[0].Feed.Name == "" {
		return false
	}
	_, known := l.findEvent(following[0])
	return known || !following[0].Feed.Named
}

// findValue is find for an event that is not a gap, whose position a gap may have taken.
func (l *Log) findValue(p Position) (seq uint64, here bool) {
	seq, here = l.find(p)
	return seq, here && l.rare.oddEntry(seq).kind != Gap
}

package origin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"freshet/ringbuf"
)

// A loss in an unknown topic may concern any topic of the feed:
//
//	those that exist      get a gap at once; the Index names them, so the pull need not remember them
//	those that begin in   get it before their first event, since an earlier one may be the lost one
//	  the backlog behind it
//	those that the feed   get it even if they are empty or end with a gap, since a viewer may have come
//	  names, or that        since. Within a connection that waits for gapInterval, or for their next event
//	  have viewers
//
// No other topic gets one, so gaps neither revive a topic that has expired nor keep one alive.

// An Index knows the topics of one feed, at all relays.
//
// It may have a method Watched, like Ungapped, which lists those that have viewers, even if they are empty.
type Index interface {
	// Ungapped lists the topics with a prefix that exist, have events of the feed or of one that it may
	// have replaced, and do not end with a gap. It includes all that the Sink has committed.
	Ungapped(ctx context.Context, prefix string) ([]string, error)
}

// A gapWriter commits the gaps for a loss, at once or when they are due.
type gapWriter struct {
	source   *Source
	scope    *scope
	conn     *connState
	keys     *plannedKeys
	repair   *repair
	position *position

	losses losses
}

// noteEvent is called when a topic has a new event.
func (gw *gapWriter) noteEvent(topic string) {
	l := &gw.losses
	gw.position.begun = true
	l.noteEvent(topic)
	if gw.repair != nil {
		delete(gw.repair.gapped, topic)
	}
	if gw.scope.topic == "" && (gw.source.Index == nil || l.backlog.reason != "") {
		l.open.put(topic, struct{}{})
		l.listed = l.listed && l.open.len() < maxNamed
	}
}

// beginBacklog is called when the topics that exist have their gap.
func (gw *gapWriter) beginBacklog(h hole) {
	if gw.scope.topic == "" && gw.source.can.Poll == 0 {
		gw.losses.backlog, gw.losses.waited = h, 0
		gw.source.Backlog.Store(true)
	}
}

// countPause takes time in which the origin had nothing to send, and reports whether that ends a backlog.
func (gw *gapWriter) countPause(waited time.Duration) (endsBacklog bool) {
	l := &gw.losses
	mayLackTopics := gw.source.Index == nil && (gw.position.inherited || l.open.len() == maxNamed)
	if l.backlog.reason == "" || mayLackTopics {
		return false
	}
	l.waited += waited
	_, isOwed := l.repeats.owed[""]
	return !isOwed && l.waited >= backlogPause
}

func (gw *gapWriter) endBacklog() {
	l, s := &gw.losses, gw.source
	l.backlog = hole{}
	s.Backlog.Store(false)
	gw.position.save()
	if s.Index != nil {
		maps.DeleteFunc(l.gapped, func(topic string, _ uint64) bool { return !gw.scope.isNamed(topic) })
		l.open, l.listed = newRecent[struct{}](maxNamed), false
	}
}

func (gw *gapWriter) reportUnrepaired(ctx context.Context, topic string, h hole) error {
	dueAt := gw.losses.repeats.lastGap.Add(gapInterval)
	if err := gw.gap(ctx, topic, h); err != nil {
		return err
	}
	if gw.source.can.Poll > 0 { // each response shows the same loss again
		return nil
	}
	gw.losses.oweRepeat(topic, h, dueAt)
	if time.Now().Before(gw.losses.repeats.dueAt) {
		return nil
	}
	return gw.repeatGaps(ctx)
}

// gap makes one topic end with a gap, or if that is "", all topics of the feed that exist.
func (gw *gapWriter) gap(ctx context.Context, topic string, h hole) error {
	if err := gw.outdate(ctx, topic, h); err != nil {
		return err
	}
	gw.repair.noteGap(cmp.Or(topic, gw.scope.topic), gw.conn.lossTime())
	return nil
}

// outdate is gap for a loss that the repair knows of.
func (gw *gapWriter) outdate(ctx context.Context, topic string, h hole) error {
	l := &gw.losses
	if gw.keys != nil {
		gw.keys.Gap()
	}
	if len(l.gapped) > maxNamed {
		clear(l.gapped) // at worst, a topic gets a second gap
	}
	if topic != "" {
		return gw.gapIn(ctx, slices.DeleteFunc([]string{topic}, l.isGapped), h)
	}
	topics := slices.DeleteFunc(slices.Clone(gw.source.names), l.isGapped)
	switch index := gw.source.Index; {
	case index != nil && !l.listed:
		for _, prefix := range gw.source.prefixes {
			listed, err := index.Ungapped(ctx, prefix)
			if err != nil {
				return fmt.Errorf("list the topics for a gap: %w", err)
			}
			topics = append(topics, listed...)
		}
	case index == nil && gw.position.inherited:
		topics = append(topics, slices.DeleteFunc(gw.scope.storedTopics(ctx, false), l.isGapped)...)
	}
	if err := gw.gapIn(ctx, l.open.appendKeys(topics), h); err != nil {
		return err
	}
	gw.beginBacklog(h)
	l.listed = l.backlog.reason != ""
	return nil
}

// repeatGaps commits the gaps that are owed to topics which ended with one.
func (gw *gapWriter) repeatGaps(ctx context.Context) error {
	l := &gw.losses
	if len(l.repeats.owed) == 0 {
		return nil
	}
	l.repeats.dueAt = time.Now().Add(gapInterval) // for another try
	topics, err := gw.scope.topicsWithReaders(ctx)
	if err != nil {
		return err
	}
	if err := gw.gapWhereOwed(ctx, topics, func(topic string) (hole, bool) {
		if owed, isOwed := l.repeats.owed[topic]; isOwed {
			return owed.hole, true
		}
		owed, isOwed := l.repeats.owed[""]
		return owed.hole, isOwed && l.lacks(topic, owed.round)
	}); err != nil {
		return err
	}
	l.repeats.owed = nil
	return nil
}

func (gw *gapWriter) owesGaps() bool { return len(gw.losses.repeats.owed) > 0 }

// gapWhereOwed commits the gap that owed returns for each topic.
func (gw *gapWriter) gapWhereOwed(ctx context.Context, topics []string, owed func(topic string) (hole, bool)) error {
	byHole := map[hole][]string{}
	for _, topic := range topics {
		if h, isOwed := owed(topic); isOwed {
			byHole[h] = append(byHole[h], topic)
		}
	}
	for h, topics := range byHole {
		if err := gw.gapIn(ctx, topics, h); err != nil {
			return err
		}
	}
	return nil
}

// gapBeforeEvents commits the gaps that must precede a batch.
func (gw *gapWriter) gapBeforeEvents(ctx context.Context, groups []group) error {
	var owed []string
	for _, g := range groups {
		if _, isOwed := gw.losses.owedBeforeEvent(g.topic); isOwed {
			owed = append(owed, g.topic)
		}
	}
	if len(owed) == 0 {
		return nil
	}
	return gw.gapWhereOwed(ctx, owed, gw.losses.owedBeforeEvent)
}

// repeatGapsIfDue is for a pull that waits for its origin. It returns when to call it again; zero = never.
func (gw *gapWriter) repeatGapsIfDue(ctx context.Context) time.Time {
	r := &gw.losses.repeats
	if len(r.owed) > 0 && !time.Now().Before(r.dueAt) {
		_ = gw.repeatGaps(ctx) // after an error they stay owed
	}
	if len(r.owed) == 0 {
		return time.Time{}
	}
	return r.dueAt
}

// inheritTopics is for a feed that begins without a place. Topics that it finds were written before a
// change of its name, or by a pull that left no record, and lack what has happened since.
func (gw *gapWriter) inheritTopics(ctx context.Context) error {
	s := gw.source
	var topics []string
	for i, prefix := range slices.Concat(s.names, s.prefixes) {
		listed, err := s.Index.Ungapped(ctx, prefix)
		if err != nil {
			return fmt.Errorf("list the feed's topics: %w", err)
		}
		topics = append(topics, slices.DeleteFunc(listed, func(topic string) bool { return i < len(s.names) && topic != prefix })...)
	}
	if len(topics) == 0 {
		return nil
	}
	h := hole{reason: gapNoID}
	if err := gw.gapIn(ctx, topics, h); err != nil {
		return err
	}
	gw.beginBacklog(h)
	gw.repair.noteGap("", gw.conn.openedAt)
	return nil
}

func (gw *gapWriter) gapIn(ctx context.Context, topics []string, h hole) (failed error) {
	if len(topics) == 0 {
		return nil
	}
	slices.Sort(topics)
	topics = slices.Compact(topics)
	errs := make([]error, len(topics))
	concurrently(len(topics), func(i int) { errs[i] = gw.source.commitGap(ctx, topics[i], h) })
	told, now := 0, time.Now()
	for i, topic := range topics {
		switch err := errs[i]; {
		case statusOf(err) == http.StatusGone:
			gw.losses.forget(topic)
		case err != nil:
			failed = cmp.Or(failed, fmt.Errorf("commit gap: %w", err))
		case h.effect != outdatesAll:
			told++
			gw.repair.noteTold(topic)
		default:
			told++
			gw.position.begun = true
			gw.losses.noteGap(now, topic)
			if id, _ := gw.source.newest(topic); id != "" {
				gw.position.newest = id // the gap is an event, too
			}
		}
	}
	if told > 0 && h.reason != "" {
		gw.source.Metrics.gaps[h.reason].Add(float64(told))
		if gw.source.mayExplain("gap", string(h.reason), time.Second) {
			gw.scope.log.Warn("gap", "reason", string(h.reason), "topics", told)
		}
	}
	return failed
}

func (s *Source) commitGap(ctx context.Context, topic string, h hole) error {
	if h.effect == outdatesAll {
		return s.Sink.Gap(ctx, topic, h.lastEventID, h.oldestID)
	}
	gap := ringbuf.Gap{Topic: topic, LastEventID: h.lastEventID, OldestID: h.oldestID, Reason: ringbuf.GapOrigin}
	if h.effect == lacksKeys {
		gap.Partial = true
	} else {
		gap.Key = new("")
	}
	return s.optional.gaps.AppendGap(ctx, gap, h.effect == completes)
}

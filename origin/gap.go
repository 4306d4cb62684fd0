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

// holeHere returns a hole after the messages that are committed.
func (p *pull) holeHere(reason gapReason) hole {
	if p.source.can.Checkpoints {
		return hole{lastEventID: p.passedID, reason: reason}
	}
	return hole{lastEventID: p.continuity.Cursor(), reason: reason}
}

// noteEvent is called when a topic has a new event.
func (p *pull) noteEvent(topic string) {
	l := &p.losses
	p.begun = true
	delete(l.gapped, topic)
	if p.repair != nil {
		delete(p.repair.gapped, topic)
	}
	if p.topic == "" && (p.source.Index == nil || l.backlog.reason != "") {
		l.open.put(topic, struct{}{})
		l.listed = l.listed && l.open.len() < maxNamed
	}
}

// beginBacklog is called when the topics that exist have their gap.
func (p *pull) beginBacklog(h hole) {
	if p.topic == "" && p.source.can.Poll == 0 {
		p.losses.backlog, p.losses.waited = h, 0
		p.source.Backlog.Store(true)
	}
}

// countPause takes time in which the origin had nothing to send, and reports whether that ends a backlog.
func (p *pull) countPause(waited time.Duration) (endsBacklog bool) {
	l := &p.losses
	mayLackTopics := p.source.Index == nil && (p.inherited || l.open.len() == maxNamed)
	if l.backlog.reason == "" || mayLackTopics {
		return false
	}
	l.waited += waited
	_, isOwed := l.repeats.owed[""]
	return !isOwed && l.waited >= backlogPause
}

func (p *pull) endBacklog() {
	l, s := &p.losses, p.source
	l.backlog = hole{}
	s.Backlog.Store(false)
	p.save()
	if s.Index != nil {
		maps.DeleteFunc(l.gapped, func(topic string, _ uint64) bool { return !p.isNamed(topic) })
		l.open, l.listed = newRecent[struct{}](maxNamed), false
	}
}

// caughtUp counts time in which the origin had nothing to send.
func (p *pull) caughtUp(ctx context.Context, waited time.Duration) error {
	if !p.countPause(waited) {
		return nil
	}
	if err := p.flush(ctx); err != nil { // what came before belongs to the backlog
		return err
	}
	p.endBacklog()
	return nil
}

func (p *pull) isNamed(topic string) bool { return slices.Contains(p.constantTopics(), topic) }

// reportLoss reports missing events in one topic, or if that is "", in all topics of the feed. If the
// reason may be resendable, call reportResendable instead.
func (p *pull) reportLoss(ctx context.Context, topic string, h hole) error {
	isRepaired, err := p.repairLoss(ctx, topic, h)
	if !isRepaired {
		err = p.reportUnrepaired(ctx, topic, h)
	}
	if err == nil && p.source.can.Poll == 0 && !p.source.expectsResent(h.reason) {
		p.resent = resent{hasContinued: true}
	}
	return err
}

func (p *pull) reportUnrepaired(ctx context.Context, topic string, h hole) error {
	dueAt := p.losses.repeats.lastGap.Add(gapInterval)
	if err := p.gap(ctx, topic, h); err != nil {
		return err
	}
	if p.source.can.Poll > 0 { // each response shows the same loss again
		return nil
	}
	p.losses.oweRepeat(topic, h, dueAt)
	if time.Now().Before(p.losses.repeats.dueAt) {
		return nil
	}
	return p.repeatGaps(ctx)
}

// gap makes one topic end with a gap, or if that is "", all topics of the feed that exist.
func (p *pull) gap(ctx context.Context, topic string, h hole) error {
	if err := p.outdate(ctx, topic, h); err != nil {
		return err
	}
	p.repair.noteGap(cmp.Or(topic, p.topic), p.conn.lossTime())
	return nil
}

// outdate is gap for a loss that the repair knows of.
func (p *pull) outdate(ctx context.Context, topic string, h hole) error {
	l := &p.losses
	if p.keys != nil {
		p.keys.Gap()
	}
	if len(l.gapped) > maxNamed {
		clear(l.gapped) // at worst, a topic gets a second gap
	}
	if topic != "" {
		return p.gapIn(ctx, slices.DeleteFunc([]string{topic}, l.isGapped), h)
	}
	topics := slices.DeleteFunc(slices.Clone(p.source.names), l.isGapped)
	switch index := p.source.Index; {
	case index != nil && !l.listed:
		for _, prefix := range p.source.prefixes {
			listed, err := index.Ungapped(ctx, prefix)
			if err != nil {
				return fmt.Errorf("list the topics for a gap: %w", err)
			}
			topics = append(topics, listed...)
		}
	case index == nil && p.inherited:
		topics = append(topics, slices.DeleteFunc(p.storedTopics(ctx, false), l.isGapped)...)
	}
	if err := p.gapIn(ctx, l.open.appendKeys(topics), h); err != nil {
		return err
	}
	p.beginBacklog(h)
	l.listed = l.backlog.reason != ""
	return nil
}

// repeatGaps commits the gaps that are owed to topics which ended with one.
func (p *pull) repeatGaps(ctx context.Context) error {
	l := &p.losses
	if len(l.repeats.owed) == 0 {
		return nil
	}
	l.repeats.dueAt = time.Now().Add(gapInterval) // for another try
	topics, err := p.topicsWithReaders(ctx)
	if err != nil {
		return err
	}
	if err := p.gapWhereOwed(ctx, topics, func(topic string) (hole, bool) {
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

func (p *pull) owesGaps() bool { return len(p.losses.repeats.owed) > 0 }

// topicsWithReaders returns the topics that the feed names, and those that have viewers.
func (p *pull) topicsWithReaders(ctx context.Context) ([]string, error) {
	topics := slices.Clone(p.constantTopics())
	index := p.source.optional.viewers
	if p.topic != "" || index == nil {
		return topics, nil
	}
	for _, prefix := range p.source.prefixes {
		watched, err := index.Watched(ctx, prefix)
		if err != nil {
			return nil, fmt.Errorf("list the topics with viewers: %w", err)
		}
		topics = append(topics, watched...)
	}
	return topics, nil
}

// gapWhereOwed commits the gap that owed returns for each topic.
func (p *pull) gapWhereOwed(ctx context.Context, topics []string, owed func(topic string) (hole, bool)) error {
	byHole := map[hole][]string{}
	for _, topic := range topics {
		if h, isOwed := owed(topic); isOwed {
			byHole[h] = append(byHole[h], topic)
		}
	}
	for h, topics := range byHole {
		if err := p.gapIn(ctx, topics, h); err != nil {
			return err
		}
	}
	return nil
}

// gapBeforeEvents commits the gaps that must precede a batch.
func (p *pull) gapBeforeEvents(ctx context.Context, groups []group) error {
	var owed []string
	for _, g := range groups {
		if _, isOwed := p.losses.owedBeforeEvent(g.topic); isOwed {
			owed = append(owed, g.topic)
		}
	}
	if len(owed) == 0 {
		return nil
	}
	return p.gapWhereOwed(ctx, owed, p.losses.owedBeforeEvent)
}

// repeatGapsIfDue is for a pull that waits for its origin. It returns when to call it again; zero = never.
func (p *pull) repeatGapsIfDue(ctx context.Context) time.Time {
	r := &p.losses.repeats
	if len(r.owed) > 0 && !time.Now().Before(r.dueAt) {
		_ = p.repeatGaps(ctx) // after an error they stay owed
	}
	if len(r.owed) == 0 {
		return time.Time{}
	}
	return r.dueAt
}

// inheritTopics is for a feed that begins without a place. Topics that it finds were written before a
// change of its name, or by a pull that left no record, and lack what has happened since.
func (p *pull) inheritTopics(ctx context.Context) error {
	s := p.source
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
	if err := p.gapIn(ctx, topics, h); err != nil {
		return err
	}
	p.beginBacklog(h)
	p.repair.noteGap("", p.conn.openedAt)
	return nil
}

func (p *pull) gapIn(ctx context.Context, topics []string, h hole) (failed error) {
	if len(topics) == 0 {
		return nil
	}
	slices.Sort(topics)
	topics = slices.Compact(topics)
	errs := make([]error, len(topics))
	concurrently(len(topics), func(i int) { errs[i] = p.source.commitGap(ctx, topics[i], h) })
	told, now := 0, time.Now()
	for i, topic := range topics {
		switch err := errs[i]; {
		case statusOf(err) == http.StatusGone:
			p.losses.forget(topic)
		case err != nil:
			failed = cmp.Or(failed, fmt.Errorf("commit gap: %w", err))
		case h.effect != outdatesAll:
			told++
			p.repair.noteTold(topic)
		default:
			told++
			p.begun = true
			p.losses.noteGap(now, topic)
			if id, _ := p.source.newest(topic); id != "" {
				p.newest = id // the gap is an event, too
			}
		}
	}
	if told > 0 && h.reason != "" {
		p.source.Metrics.gaps[h.reason].Add(float64(told))
		if p.source.mayExplain("gap", string(h.reason), time.Second) {
			p.log.Warn("gap", "reason", string(h.reason), "topics", told)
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

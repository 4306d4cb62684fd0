package origin

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"time"

	"freshet/origin/internal/health"
	"freshet/origin/sse"
)

// A batch holds events until they are committed. All topics are committed at once, the events of each topic in their
// order.
type batch struct {
	groups []group
	index  map[string]int // of groups, by topic
	events int
	newest time.Time // the latest EventTime of its items; zero = none has one
	place  string    // the id to resume from when all are committed

	bytes        int // of its events on a link
	largestGroup int // bytes

	refreshes bool // its events only repeat values, so they do not show that the origin is alive
	hasNews   bool // not all of its events are echoes or revived keys
}

type group struct {
	topic    string
	events   []sse.Event
	bytes    int // at least minEventBytes for each event
	restates Restatement
	doubts   map[string]bool // the keys whose newest event is a doubtful value
}

func (b *batch) has(topic string) bool {
	_, has := b.index[topic]
	return has
}

// restate marks the topic's events, if it has any.
func (b *batch) restate(topic string, r Restatement) {
	if i, ok := b.index[topic]; ok {
		b.groups[i].restates = r
	}
}

// beginCommits is called when a connection is made.
func (p *pull) beginCommits() { p.batch, p.resent = batch{}, resent{} }

// add adds an event to the batch. Only follow moves the batch's place, so a flush in the middle of a
// message leaves the cursor before that message.
func (p *pull) add(topic string, e sse.Event) {
	b := &p.batch
	if e.Topic = ""; e.Remove {
		p.bases.removed(topic, e.Key)
	}
	i, ok := b.index[topic]
	if !ok {
		if b.index == nil {
			b.index, b.place = make(map[string]int), p.out.position.continuity.Cursor()
		}
		i = len(b.groups)
		b.groups = append(b.groups, group{topic: topic})
		b.index[topic] = i
	}
	b.events++
	b.bytes += eventFraming + len(e.ID) + len(e.Key) + len(e.Data)
	b.hasNews = b.hasNews || !p.conn.message.isEcho
	b.groups[i].events = append(b.groups[i].events, e)
	b.groups[i].bytes += max(len(e.Data), minEventBytes)
	b.largestGroup = max(b.largestGroup, b.groups[i].bytes)
	delete(b.groups[i].doubts, e.Key)
}

// addPolled is add for a change that a poll has brought.
func (p *pull) addPolled(topic string, e sse.Event) {
	p.add(topic, e)
	if !e.Remove && p.source.can.Poll > 0 {
		p.noteTime(e.Data)
	}
}

// flush commits the batch and moves the cursor after it. After an error the caller must reconnect. The pull remembers
// what was committed, and skips it when the origin sends it again.
func (p *pull) flush(ctx context.Context) (err error) {
	groups, place, showsLife := p.batch.groups, p.batch.place, p.batch.hasNews && !p.batch.refreshes
	if len(groups) == 0 {
		return nil
	}
	newest := p.batch.newest
	p.batch = batch{}
	if err := p.markBlankGroups(ctx, groups); err != nil {
		return err
	}
	if err := p.out.gaps.gapBeforeEvents(ctx, groups); err != nil {
		return err
	}
	if showsLife {
		p.saver.noteNews()
	} else {
		defer p.saver.noteRepeats()
	}
	written := make([]written, len(groups))
	concurrently(len(groups), func(i int) { written[i] = p.write(ctx, groups[i]) })
	for i, g := range groups {
		if failure := p.settle(ctx, g, written[i]); failure != nil {
			err = failure
		}
	}
	if err != nil {
		p.scope.health.Stalled(health.CommitFailed)
		p.noteFailedCommit()
		return err
	}
	if showsLife {
		p.scope.health.Committed()
	}
	if !newest.IsZero() {
		p.source.delays.add(newest)
	}
	p.out.position.advance(place)
	return nil
}

// flushRefreshes is flush for a batch that only repeats values.
func (p *pull) flushRefreshes(ctx context.Context) error {
	defer p.discard() // flush leaves an empty batch as it is
	p.batch.refreshes = true
	return p.flush(ctx)
}

func (p *pull) discard() { p.batch = batch{} }

// written is what Sink.Append returned for a group.
type written struct {
	count int
	id    string
	err   error
}

func (p *pull) write(ctx context.Context, g group) (w written) {
	if store := p.source.optional.doubts; store != nil && len(g.doubts) > 0 {
		w.count, w.id, w.err = store.AppendDoubtful(ctx, g.topic, g.events, slices.Sorted(maps.Keys(g.doubts)))
		return w
	}
	if g.restates != (Restatement{}) {
		w.count, w.id, w.err = p.source.Store.Restate(ctx, g.topic, g.events, g.restates)
		return w
	}
	w.count, w.id, w.err = p.source.Sink.Append(ctx, g.topic, g.events)
	return w
}

// settle acts on the Sink's answer. If the Sink has refused one event, settle writes the events after it.
func (p *pull) settle(ctx context.Context, g group, w written) error {
	for last := p.out.position.holeHere(gapRefused).lastEventID; ; {
		p.committed(g.topic, g.events[:w.count], w.id, g.doubts)
		if w.err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		left := g.events[w.count:]
		status := statusOf(w.err)
		if status < 400 || status >= 500 || status == http.StatusRequestTimeout || status == http.StatusTooManyRequests {
			return fmt.Errorf("commit: %w", w.err)
		}
		if status == http.StatusGone {
			for i := range left {
				p.repeats.add(g.topic, &left[i]) // skip it when the origin sends it again
				p.scope.drop(droppedEnded, w.err)
			}
			if p.scope.topic != "" {
				return errTopicEnded
			}
			p.out.gaps.losses.forget(g.topic)
			return nil
		}
		refused, rest := &left[0], left[1:]
		p.scope.count(droppedRefused, w.err)
		p.scope.explain(slog.LevelWarn, "event refused", droppedRefused, w.err, explainEvery)
		if w.count > 0 && !p.source.maps() {
			last = cmp.Or(g.events[w.count-1].ID, last)
		}
		if err := p.reportLoss(ctx, g.topic, hole{lastEventID: last, reason: gapRefused}); err != nil {
			return err
		}
		p.repeats.add(g.topic, refused)
		if len(rest) == 0 {
			return nil
		}
		g.events, g.restates = rest, Restatement{} // the state is not complete
		w = p.write(ctx, g)
	}
}

// committed notes that the Sink has committed events. id is the one that the last of them has in the log,
// or with doubts, that of a gap after them.
func (p *pull) committed(topic string, events []sse.Event, id string, doubts map[string]bool) {
	if len(events) == 0 {
		return
	}
	metrics, gapped := p.source.Metrics, len(doubts) > 0
	for i := range events {
		p.repeats.add(topic, &events[i])
		p.claim(topic, &events[i])
		p.repair.noteStreamed(topic, &events[i], doubts[events[i].Key])
	}
	p.addToSample(topic, events)
	p.keys.noteValues(events, gapped)
	metrics.events.Add(float64(len(events)))
	p.out.position.newest = id
	p.out.store.noteUnread(topic, id)
	if last := events[len(events)-1].ID; last != "" && id != last && !gapped && !p.source.maps() {
		metrics.replaced.Inc()
		if !p.conn.replaced { // log it once for each connection
			p.conn.replaced = true
			p.scope.log.Warn("ids replaced: the log has them already, or a header cannot carry them", "first", last, "by", id)
		}
	}
	p.out.gaps.noteEvent(topic)
}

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
	"freshet/origin/internal/queue"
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
	bytes    int // at least queue.MinEventBytes for each event
	restates Restatement
	doubts   map[string]bool // the keys whose newest event is a doubtful value
}

func (b *batch) has(topic string) bool {
	_, has := b.index[topic]
	return has
}

func (b *batch) eventsOf(topic string) []sse.Event {
	if i, ok := b.index[topic]; ok {
		return b.groups[i].events
	}
	return nil
}

// restate marks the topic's events, if it has any.
func (b *batch) restate(topic string, r Restatement) {
	if i, ok := b.index[topic]; ok {
		b.groups[i].restates = r
	}
}

// doubt marks a key's newest value in the batch.
func (b *batch) doubt(topic, key string) {
	i, ok := b.index[topic]
	if !ok {
		return
	}
	g := &b.groups[i]
	if g.doubts == nil {
		g.doubts = map[string]bool{}
	}
	g.doubts[key] = true
}

// A committer gathers events in a batch, commits it, and tells the parts below what is committed.
type committer struct {
	source    *Source
	scope     *scope
	conn      *connState
	keys      *plannedKeys
	repair    *repair
	bases     *bases
	store     *stateReader
	position  *position
	gaps      *gapWriter
	ownership *ownership
	repairer  *repairer
	dedup     *deduplicator

	saver  *silenceSaver // nil = nobody keeps the pull's silence
	batch  batch         // events that are not committed yet
	resent resent
}

// beginCommits is called when a connection is made.
func (cm *committer) beginCommits() { cm.batch, cm.resent = batch{}, resent{} }

// add adds an event to the batch. Only follow moves the batch's place, so a flush in the middle of a
// message leaves the cursor before that message.
func (cm *committer) add(topic string, e sse.Event) {
	b := &cm.batch
	if e.Topic = ""; e.Remove {
		cm.bases.removed(topic, e.Key)
	}
	i, ok := b.index[topic]
	if !ok {
		if b.index == nil {
			b.index, b.place = make(map[string]int), cm.position.continuity.Cursor()
		}
		i = len(b.groups)
		b.groups = append(b.groups, group{topic: topic})
		b.index[topic] = i
	}
	b.events++
	b.bytes += queue.EventFraming + len(e.ID) + len(e.Key) + len(e.Data)
	b.hasNews = b.hasNews || !cm.conn.message.isEcho
	b.groups[i].events = append(b.groups[i].events, e)
	b.groups[i].bytes += max(len(e.Data), queue.MinEventBytes)
	b.largestGroup = max(b.largestGroup, b.groups[i].bytes)
	delete(b.groups[i].doubts, e.Key)
}

// flush commits the batch and moves the cursor after it. After an error the caller must reconnect. The pull remembers
// what was committed, and skips it when the origin sends it again.
func (cm *committer) flush(ctx context.Context) (err error) {
	groups, place, showsLife := cm.batch.groups, cm.batch.place, cm.batch.hasNews && !cm.batch.refreshes
	if len(groups) == 0 {
		return nil
	}
	newest := cm.batch.newest
	cm.batch = batch{}
	if err := cm.repairer.markBlankGroups(ctx, groups); err != nil {
		return err
	}
	if err := cm.gaps.gapBeforeEvents(ctx, groups); err != nil {
		return err
	}
	if showsLife {
		cm.saver.noteNews()
	} else {
		defer cm.saver.noteRepeats()
	}
	written := make([]written, len(groups))
	concurrently(len(groups), func(i int) { written[i] = cm.write(ctx, groups[i]) })
	for i, g := range groups {
		if failure := cm.settle(ctx, g, written[i]); failure != nil {
			err = failure
		}
	}
	if err != nil {
		cm.scope.health.Stalled(health.CommitFailed)
		cm.dedup.noteFailedCommit()
		return err
	}
	if showsLife {
		cm.scope.health.Committed()
	}
	if !newest.IsZero() {
		cm.source.delays.add(newest)
	}
	cm.position.advance(place)
	return nil
}

// flushRefreshes is flush for a batch that only repeats values.
func (cm *committer) flushRefreshes(ctx context.Context) error {
	defer cm.discard() // flush leaves an empty batch as it is
	cm.batch.refreshes = true
	return cm.flush(ctx)
}

func (cm *committer) discard() { cm.batch = batch{} }

// written is what Sink.Append returned for a group.
type written struct {
	count int
	id    string
	err   error
}

func (cm *committer) write(ctx context.Context, g group) (w written) {
	if store := cm.source.optional.doubts; store != nil && len(g.doubts) > 0 {
		w.count, w.id, w.err = store.AppendDoubtful(ctx, g.topic, g.events, slices.Sorted(maps.Keys(g.doubts)))
		return w
	}
	if g.restates != (Restatement{}) {
		w.count, w.id, w.err = cm.source.Store.Restate(ctx, g.topic, g.events, g.restates)
		return w
	}
	w.count, w.id, w.err = cm.source.Sink.Append(ctx, g.topic, g.events)
	return w
}

// settle acts on the Sink's answer. If the Sink has refused one event, settle writes the events after it.
func (cm *committer) settle(ctx context.Context, g group, w written) error {
	for last := cm.position.holeHere(gapRefused).lastEventID; ; {
		cm.committed(g.topic, g.events[:w.count], w.id, g.doubts)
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
				cm.dedup.repeats.Add(g.topic, &left[i]) // skip it when the origin sends it again
				cm.scope.drop(droppedEnded, w.err)
			}
			if cm.scope.topic != "" {
				return errTopicEnded
			}
			cm.gaps.losses.forget(g.topic)
			return nil
		}
		refused, rest := &left[0], left[1:]
		cm.scope.count(droppedRefused, w.err)
		cm.scope.explain(slog.LevelWarn, "event refused", droppedRefused, w.err, explainEvery)
		if w.count > 0 && !cm.source.maps() {
			last = cmp.Or(g.events[w.count-1].ID, last)
		}
		if err := cm.reportLoss(ctx, g.topic, hole{lastEventID: last, reason: gapRefused}); err != nil {
			return err
		}
		cm.dedup.repeats.Add(g.topic, refused)
		if len(rest) == 0 {
			return nil
		}
		g.events, g.restates = rest, Restatement{} // the state is not complete
		w = cm.write(ctx, g)
	}
}

// committed notes that the Sink has committed events. id is the one that the last of them has in the log,
// or with doubts, that of a gap after them.
func (cm *committer) committed(topic string, events []sse.Event, id string, doubts map[string]bool) {
	if len(events) == 0 {
		return
	}
	metrics, gapped := cm.source.Metrics, len(doubts) > 0
	for i := range events {
		cm.dedup.repeats.Add(topic, &events[i])
		cm.ownership.claim(topic, &events[i])
		cm.repair.noteStreamed(topic, &events[i], doubts[events[i].Key])
	}
	cm.dedup.addToSample(topic, events)
	cm.keys.noteValues(events, gapped)
	metrics.events.Add(float64(len(events)))
	cm.position.newest = id
	cm.store.noteUnread(topic, id)
	if last := events[len(events)-1].ID; last != "" && id != last && !gapped && !cm.source.maps() {
		metrics.replaced.Inc()
		if !cm.conn.replaced { // log it once for each connection
			cm.conn.replaced = true
			cm.scope.log.Warn("ids replaced: the log has them already, or a header cannot carry them", "first", last, "by", id)
		}
	}
	cm.gaps.noteEvent(topic)
}

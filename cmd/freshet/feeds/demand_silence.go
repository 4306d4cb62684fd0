package feeds

import (
	"cmp"
	"context"
	"sync"
	"time"

	"freshet/cluster"
)

// A template's event_timeout counts only while a topic has viewers. A Source keeps that time from one pull to the
// next. Where the Source is new, after a failover, a reload or a restart, two things say how much has passed at
// least: since when the relays have had viewers, and what earlier pulls have recorded.

const watchedQuestion cluster.Question[string, time.Duration] = "feed-watched-for"

// viewing is what demand knows about the viewers of topics.
type viewing struct {
	askOthers func(ctx context.Context, topic string) map[string]time.Duration // watchedQuestion
	telling   sync.Mutex                                                       // orders the calls of SetWatched

	// Guarded by demand.mu.
	since map[string]time.Time // by topic, since when this relay has had viewers
}

// watchedFor answers watchedQuestion.
func (d *demand) watchedFor(_ context.Context, topic string) (time.Duration, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	since, isWatched := d.viewing.since[topic]
	if !isWatched {
		return 0, nil
	}
	return time.Since(since), nil
}

// timeoutStart returns the time from which a new pull's event_timeout counts. downSince is zero unless it has expired.
func (d *demand) timeoutStart(p *topicPull, s scope, wasOpen bool) (start, downSince time.Time) {
	silence, timeout := d.passedSilence(p, s, wasOpen), p.source.EventTimeout
	start = time.Now().Add(-silence)
	if silence >= timeout { // the event's own time dates the outage
		downSince = cmp.Or(d.lastEvent(s.Pattern), start).Add(timeout)
	}
	return start, downSince
}

// passedSilence returns how much of event_timeout has passed for a new pull. wasOpen says that it continues another.
func (d *demand) passedSilence(p *topicPull, s scope, wasOpen bool) time.Duration {
	var watched time.Duration
	if wasOpen {
		watched = d.longestWatched(p.ctx, s.Pattern)
	}
	lastEvent := d.lastEvent(s.Pattern)
	if lastEvent.IsZero() {
		return watched
	}
	if watched >= time.Since(lastEvent) {
		return time.Since(lastEvent)
	}
	recorded, isKnown := p.silence.load(p.ctx, lastEvent)
	// Without the record all time counts, since a needless mark is safer than a missing one. An older release
	// records nothing, and leaves only its outage.
	if !isKnown || recorded == 0 && d.feeds.outages.isInherited(s) {
		return time.Since(lastEvent)
	}
	return max(watched, recorded)
}

// longestWatched returns the longest time for which one relay has had viewers of a topic until now.
func (d *demand) longestWatched(ctx context.Context, topic string) time.Duration {
	longest, _ := d.watchedFor(ctx, topic)
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	for _, watched := range d.viewing.askOthers(ctx, topic) {
		longest = max(longest, watched)
	}
	return longest
}

// lastEvent returns zero if the topic has had no event.
func (d *demand) lastEvent(topic string) time.Time {
	if ring := d.logs.CompleteLog(topic); ring != nil {
		return ring.LastEvent()
	}
	return time.Time{}
}

// SaveSilence is an optional method of origin.Log.
func (d *demand) SaveSilence(ctx context.Context, topic string, silence time.Duration) {
	lastEvent := d.lastEvent(topic)
	if lastEvent.IsZero() { // the topic has no values that could be stale
		return
	}
	silence = min(silence, time.Since(lastEvent)) // the log learns of an event before the Source does
	d.activePull(topic).silence.save(ctx, lastEvent, silence)
}

// tellWatched tells the topic's pull that it has got viewers, or lost them. The caller holds mu, which the pull's
// health may be waiting for, so another goroutine does it.
func (d *demand) tellWatched(t *demandedTopic) {
	if !t.pulled() || t.newest.source.EventTimeout == 0 || !d.running() {
		return
	}
	source := t.newest.source
	d.pulls.Go(func() {
		d.viewing.telling.Lock()
		defer d.viewing.telling.Unlock()
		d.mu.Lock()
		isWatched := len(t.wanters) > 0
		d.mu.Unlock()
		source.SetWatched(t.name, isWatched)
	})
}

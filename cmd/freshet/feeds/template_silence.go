package feeds

import (
	"cmp"
	"context"
	"sync"
	"time"

	"freshet/cluster"
	"freshet/relay/topic"
)

// A template's event_timeout counts only while a topic has viewers. A Source keeps that time from one pull to the
// next. Where the Source is new, after a failover, a reload or a restart, two things say how much has passed at
// least: since when the relays have had viewers, and what earlier pulls have recorded. Time in which no
// relay runs is time without viewers.
//
// A poll keeps the time running for topics.linger. If an event arrives during a poll, the time after that poll
// counts only if another follows within topics.linger.
//
// The first response for a frozen topic has the mark, with its original since, so it waits for the record. Right
// after another relay has failed, that takes about half a second if it was killed, and two if it hangs.
//
// Releases before 0.6.0 record nothing. After an upgrade the time starts again, unless the topic has had an event
// and another relay still shows the mark. Then all time since that event counts, as it does if a relay crashes
// while the topic is down and before its first record.

const watchedQuestion cluster.Question[string, time.Duration] = "feed-watched-for"

// lateLoadPatience is how long the first viewers of a topic without events wait for its silenceRecord, counted
// from the start of the pull.
const lateLoadPatience = 250 * time.Millisecond

// A topicSilence is the event_timeout of one pull of a topic.
type topicSilence struct {
	silenceRecorder

	// Most topics without events are new and have no record, so their pulls connect while it is loaded. late ends
	// when viewers need not wait for that any more; nil = the record was loaded first.
	late    context.Context
	endLate context.CancelFunc
}

// isLoading reports whether viewers must wait for awaitLoad. s may be nil, as for the two methods below.
func (s *topicSilence) isLoading() bool { return s != nil && s.late != nil && s.late.Err() == nil }

func (s *topicSilence) awaitLoad() {
	if s.isLoading() {
		<-s.late.Done()
	}
}

// noteEvent makes the record irrelevant to those who wait.
func (s *topicSilence) noteEvent() {
	if s.isLoading() {
		s.endLate()
	}
}

// viewing is what templates knows about the viewers of topics.
type viewing struct {
	askOthers func(ctx context.Context, topic string) map[string]time.Duration // watchedQuestion
	telling   sync.Mutex                                                       // orders the calls of SetWatched

	// Guarded by templates.mu.
	since map[string]time.Time // by topic, since when this relay has had viewers
}

// pollTime is the longest visit that counts as a poll. A topic's owner does not learn how its viewers read it.
const pollTime = time.Second

// A visit is a time in which some relay wants a topic without a break.
type visit struct {
	began  time.Time
	served time.Time // began, or when the topic opened after that
	isPoll bool      // it has ended within pollTime of served, so its viewer stays one while the pull lingers
	isTold bool      // the pull knows that
}

// wasPolled reports whether the visit that ends now is a poll for event_timeout. The caller holds mu.
func (t *templateTopic) wasPolled() bool {
	return t.newest.source.EventTimeout > 0 && t.open && time.Since(t.visit.served) < pollTime
}

// watchedFor answers watchedQuestion.
func (ts *templates) watchedFor(_ context.Context, topic string) (time.Duration, error) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	since, isWatched := ts.viewing.since[topic]
	if !isWatched {
		return 0, nil
	}
	return time.Since(since), nil
}

// timeoutStart returns the time from which a new pull's event_timeout counts. downSince is zero unless it has expired.
// wasOpen says that the pull continues another.
func (ts *templates) timeoutStart(p *topicPull, s scope, wasOpen bool) (start, downSince time.Time) {
	lastEvent := lastEventTime(ts.logs, s.Pattern)
	if lastEvent.IsZero() && !wasOpen && !ts.feeds.outages.isInherited(s) {
		p.silence.late, p.silence.endLate = context.WithTimeout(p.ctx, lateLoadPatience)
		return time.Time{}, time.Time{}
	}
	silence, downSince := ts.passedSilence(p.ctx, p, s, lastEvent, wasOpen)
	return time.Now().Add(-silence), downSince
}

// LoadSilence is an optional method of origin.Log. It loads what timeoutStart has not waited for.
func (ts *templates) LoadSilence(ctx context.Context, topic string, inherit func(silence time.Duration) bool) {
	p := ts.activePull(topic)
	if p.silence.late == nil {
		return
	}
	defer p.silence.endLate()
	s := scope{p.source.Name, topic}
	silence, downSince := ts.passedSilence(ctx, p, s, time.Time{}, false)
	if inherit(silence) && !downSince.IsZero() {
		ts.feeds.outages.downSince(downSince, s)
	}
}

// passedSilence returns how much of event_timeout has passed, and when it expired, or zero.
func (ts *templates) passedSilence(ctx context.Context, p *topicPull, s scope, lastEvent time.Time, wasOpen bool) (silence time.Duration, downSince time.Time) {
	if wasOpen {
		silence = ts.longestWatched(ctx, s.Pattern)
	}
	recorded, isKnown := p.silence.load(ctx, lastEvent)
	timeout, isInherited := p.source.EventTimeout, ts.feeds.outages.isInherited(s)
	// Without the record all time counts, since a needless mark is safer than a missing one. An older release
	// records nothing, and leaves only its outage.
	lacksRecord := !isKnown || recorded.Silence == 0 && isInherited
	switch hasEvent := !lastEvent.IsZero(); {
	case hasEvent && lacksRecord:
		silence = time.Since(lastEvent)
	case hasEvent:
		silence = min(silence, time.Since(lastEvent))
	case !isKnown && isInherited:
		silence, p.silence.isGuessed = max(silence, timeout), true
	}
	silence = max(silence, time.Duration(recorded.Silence)*time.Millisecond)
	switch {
	case silence < timeout:
		return silence, time.Time{}
	case recorded.DownSince != 0:
		return silence, timeOf(recorded.DownSince)
	case lastEvent.IsZero() || silence > time.Since(lastEvent): // there is no event, or only an echo or a refresh
		return silence, time.Now().Add(timeout - silence)
	default:
		return silence, lastEvent.Add(timeout)
	}
}

// longestWatched returns the longest time for which one relay has had viewers of a topic until now.
func (ts *templates) longestWatched(ctx context.Context, topic string) time.Duration {
	longest, _ := ts.watchedFor(ctx, topic)
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	for _, watched := range ts.viewing.askOthers(ctx, topic) {
		longest = max(longest, watched)
	}
	return longest
}

// lastEventTime returns zero if the topic has had no event.
func lastEventTime(logs *topic.Set, name string) time.Time {
	if ring := logs.CompleteLog(name); ring != nil {
		return ring.LastEvent()
	}
	return time.Time{}
}

// SaveSilence is an optional method of origin.Log.
func (ts *templates) SaveSilence(ctx context.Context, topic string, silence func() time.Duration) {
	p := ts.activePull(topic)
	lastEvent := lastEventTime(ts.logs, topic)
	passed := silence()
	r := silenceRecord{LastEvent: millisecondsOf(lastEvent), Silence: passed.Milliseconds()}
	switch s := (scope{p.source.Name, topic}); {
	case passed >= p.source.EventTimeout:
		since := ts.feeds.outages.since(s)
		r.DownSince = cmp.Or(since, time.Now()).UnixMilli() // the pull's health may be about to report it
	case !lastEvent.IsZero() && ts.feeds.outages.isMarked(s):
		r.Silence = max(r.Silence, 1) // without a record, a successor takes this outage for an expired event_timeout
	}
	p.silence.save(ctx, r)
}

// tellWatched tells the topic's pull that it has got viewers, or lost them. The caller holds mu, which the pull's
// health may be waiting for, so another goroutine does it.
func (ts *templates) tellWatched(t *templateTopic) {
	if !t.pulled() || t.newest.source.EventTimeout == 0 || !ts.running() {
		return
	}
	source := t.newest.source
	ts.pulls.Go(func() {
		ts.viewing.telling.Lock()
		defer ts.viewing.telling.Unlock()
		ts.mu.Lock()
		isWatched, last := len(t.wanters) > 0, t.visit
		t.visit.isTold = last.isPoll
		ts.mu.Unlock()
		switch {
		case !last.isPoll:
			source.SetWatched(t.name, isWatched)
		case !last.isTold:
			source.SetPolled(t.name, last.began)
		}
	})
}

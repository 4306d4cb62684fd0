package topic

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"freshet/origin/sse"
)

// sources records which topics are cut off from where their events come from.
type sources struct {
	mu   sync.RWMutex
	down map[string]map[string]time.Time // by pattern, then by reporter: since when

	derivations atomic.Pointer[[]Derivation]
}

// A sourceStatus is the newest change of a topic's source. It is immutable.
type sourceStatus struct {
	down  bool
	since time.Time
}

func (s *sourceStatus) isDown() bool { return s != nil && s.down }

// SourceDown sends freshet.source with the status "down" to this relay's subscribers of the topics
// that match pattern, and to those that arrive later. A pattern is a topic, or any prefix
// followed by "*". It takes effect at once, so the caller waits out short outages.
//
// reporter names the caller, and is never shown to clients. A topic is down while any report
// matches it. A report is kept until SourceUp, whether or not its topics exist.
func (s *Set) SourceDown(reporter, pattern string, since time.Time) {
	all := &s.sources
	all.mu.Lock()
	_, known := all.down[pattern][reporter]
	if !known {
		if all.down == nil {
			all.down = map[string]map[string]time.Time{}
		}
		if all.down[pattern] == nil {
			all.down[pattern] = map[string]time.Time{}
		}
		all.down[pattern][reporter] = since
	}
	all.mu.Unlock()
	if !known {
		s.sourceChanged(pattern)
	}
}

// SourceUp withdraws a report of SourceDown, if there is one.
func (s *Set) SourceUp(reporter, pattern string) {
	all := &s.sources
	all.mu.Lock()
	_, known := all.down[pattern][reporter]
	if delete(all.down[pattern], reporter); len(all.down[pattern]) == 0 {
		delete(all.down, pattern)
	}
	all.mu.Unlock()
	if known {
		s.sourceChanged(pattern)
	}
}

func (s *Set) sourceChanged(pattern string) {
	if strings.HasSuffix(pattern, "*") {
		s.each((*topic).refreshSource)
		return
	}
	if t := s.find(pattern); t != nil {
		t.refreshSource()
		s.release(t)
	}
	for _, d := range s.sources.derived() {
		if includes(d.Match, pattern) {
			s.sourceChanged(d.outputOf(pattern))
		}
	}
}

// refreshSource brings the topic's status up to date, and wakes its subscribers if it changed.
func (t *topic) refreshSource() {
	all := &t.set.sources
	all.mu.RLock()
	since, down := all.downSince(t.name)
	changed := down != t.audience.source.Load().isDown()
	if changed {
		if !down {
			since = time.Now()
		}
		t.audience.source.Store(&sourceStatus{down, since})
	}
	all.mu.RUnlock()
	if changed {
		t.audience.wake()
	}
}

// downSince returns the earliest report that matches a topic, or else one about its sources. For a pattern,
// it also considers each of its topics. The caller holds mu.
func (all *sources) downSince(topic string) (since time.Time, down bool) {
	if len(all.down) == 0 {
		return since, false
	}
	match := func(pattern string) {
		for _, at := range all.down[pattern] {
			if !down || at.Before(since) {
				since, down = at, true
			}
		}
	}
	match(topic)
	for i := range len(topic) + 1 {
		match(topic[:i] + "*")
	}
	for _, d := range all.derived() {
		if sources := d.sourcesOf(topic); !down && sources != "" {
			since, down = all.downSince(sources)
		}
	}
	if !down && strings.HasSuffix(topic, "*") {
		for pattern := range all.down {
			if includes(topic, pattern) {
				match(pattern)
				break // any will do, and there may be one for each topic
			}
		}
	}
	return since, down
}

// source returns what subscribers are told: down if a report or a silence says so. Of two
// outages it returns the earlier, of two recoveries the later; nil = it was never down.
func (t *topic) source() *sourceStatus {
	reported, silent := t.audience.source.Load(), t.audience.silence.Load().current()
	switch {
	case silent == nil:
		return reported
	case reported == nil:
		return silent
	case reported.down != silent.down:
		if reported.down {
			return reported
		}
		return silent
	case reported.since.Before(silent.since) == reported.down:
		return reported
	}
	return silent
}

// sourceHasChanged reports whether the client is owed freshet.source. It is called for each event.
func (s *Subscriber) sourceHasChanged() bool {
	return s.topic.source().isDown() != s.is(toldDown) && !s.is(quiet)
}

func (r *reader) readSource(b *batch) readResult {
	s := r.sub
	status := s.topic.source()
	if status.down == s.is(toldDown) {
		return readAgain // it has changed back
	}
	data := struct {
		Topic  string `json:"topic"`
		Status string `json:"status"`
		Since  string `json:"since"`
	}{s.topic.name, "up", status.since.UTC().Format(time.RFC3339)}
	if status.down {
		data.Status = "down"
	}
	if !b.offerControl(r, sse.TypeSource, data, r.resumeID()) {
		return readFull
	}
	s.flags ^= toldDown
	return readAgain
}

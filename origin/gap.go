package origin

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
)

// maxNamed is how many topics of one stream are remembered, so that they can get a gap.
const maxNamed = 100_000

// namedTopics are the topics to which a pull has brought events. A gap in all topics goes only to those whose newest
// entry is an event, since a log may have many gaps.
type namedTopics struct {
	met  map[string]bool
	open map[string]bool // those whose newest entry is not a gap
}

// event notes that the topic has a new event.
func (t *namedTopics) event(topic string) {
	if !t.open[topic] && t.remember(topic) {
		t.open[topic] = true
	}
}

// remember remembers the topic if there is room, and reports whether it is remembered.
func (t *namedTopics) remember(topic string) bool {
	if !t.met[topic] && len(t.met) < maxNamed {
		t.met[topic] = true
	}
	return t.met[topic]
}

// gap notes that the topic has a new gap.
func (t *namedTopics) gap(topic string) {
	t.remember(topic)
	delete(t.open, topic)
}

func (t *namedTopics) forget(topic string) {
	delete(t.met, topic)
	delete(t.open, topic)
}

// A hole is a place in the origin's stream where events are missing. The ids are those for Sink.Gap.
type hole struct {
	lastEventID string
	oldestID    string
	reason      gapReason
}

// gapsAtOnce is how many topics get a gap at the same time.
const gapsAtOnce = 256

// gap reports missing events in one topic, or if that is "", in all topics that the feed has named so far. Topics that
// this pull knows get the gap at once, others before their next event. A topic whose newest entry is a gap gets no
// second one.
func (p *pull) gap(ctx context.Context, topic string, h hole) error {
	if topic != "" {
		if p.topics.met[topic] && !p.topics.open[topic] {
			return nil
		}
		return p.gapIn(ctx, []string{topic}, h)
	}
	if p.others { // a quiet topic's subscribers must not wait for its next event
		for _, stored := range p.storedTopics(ctx, false) {
			if !p.topics.met[stored] {
				p.topics.event(stored)
			}
		}
	}
	for some := range slices.Chunk(slices.Collect(maps.Keys(p.topics.open)), gapsAtOnce) {
		if err := p.gapIn(ctx, some, h); err != nil {
			return err
		}
	}
	if p.others {
		p.hole = h
	}
	return nil
}

func (p *pull) gapIn(ctx context.Context, some []string, h hole) (failed error) {
	errs := make([]error, len(some))
	var all sync.WaitGroup
	for i, topic := range some {
		all.Go(func() { errs[i] = p.source.Sink.Gap(ctx, topic, h.lastEventID, h.oldestID) })
	}
	all.Wait()
	told := 0
	for i, topic := range some {
		switch err := errs[i]; {
		case statusOf(err) == http.StatusGone:
			p.topics.forget(topic)
		case err != nil:
			failed = fmt.Errorf("commit gap: %w", err)
		default:
			told++
			p.topics.gap(topic)
			if id, _ := p.source.newest(topic); p.newest != "" && id != "" {
				p.newest = id // the gap is an event, too
			}
		}
	}
	if told > 0 {
		p.source.Metrics.gaps[h.reason].Add(float64(told))
		p.log.Warn("gap", "reason", string(h.reason), "topics", told)
	}
	return failed
}

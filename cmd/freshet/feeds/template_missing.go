package feeds

import (
	"context"
	"time"
)

// An owner that lacks a topic's template learns of it when another relay wants the topic. That relay marks the topic
// for its own viewers (template_follow.go), and this file does so for the owner's.

// A missingTemplate is a topic that other relays want, and that this one cannot pull. It is guarded by templates.mu.
type missingTemplate struct {
	wanters map[string]bool
	unmark  context.CancelFunc
	expiry  *time.Timer // runs for a lease after the last Want
}

// noteMissing is called for each such Want. The caller holds mu.
func (ts *templates) noteMissing(topic, from string) {
	if m := ts.missing[topic]; m != nil {
		m.wanters[from] = true
		m.expiry.Reset(ts.lease)
		return
	}
	if !ts.running() {
		return
	}
	ctx, unmark := context.WithCancel(ts.ctx)
	m := &missingTemplate{wanters: map[string]bool{from: true}, unmark: unmark}
	m.expiry = time.AfterFunc(ts.lease, func() {
		ts.mu.Lock()
		defer ts.mu.Unlock()
		if ts.missing[topic] == m {
			ts.forgetMissing(topic)
		}
	})
	ts.missing[topic] = m
	ts.pulls.Go(func() { ts.markMissing(ctx, topic, from) })
}

// markMissing marks a topic until ctx ends.
func (ts *templates) markMissing(ctx context.Context, topic, from string) {
	const reporter = "missing template"
	began := time.Now()
	if !pause(ctx, answerPatience) {
		return
	}
	ts.missingWarnings.Do(func() {
		ts.feeds.log.Warn("topic not pulled: this relay owns it, and lacks the template that another has; "+
			"configure the same feeds on every relay", "topic", topic, "peer", from)
	})
	ts.logs.SourceDown(reporter, topic, began)
	<-ctx.Done()
	ts.logs.SourceUp(reporter, topic)
}

// unwantMissing takes one relay's Want back. The caller holds mu.
func (ts *templates) unwantMissing(topic, from string) {
	m := ts.missing[topic]
	if m == nil {
		return
	}
	delete(m.wanters, from)
	if len(m.wanters) == 0 {
		ts.forgetMissing(topic)
	}
}

// forgetMissing ends a topic's mark, if it has one. The caller holds mu.
func (ts *templates) forgetMissing(topic string) {
	m := ts.missing[topic]
	if m == nil {
		return
	}
	m.unmark()
	m.expiry.Stop()
	delete(ts.missing, topic)
}

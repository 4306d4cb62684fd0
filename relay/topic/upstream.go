package topic

import (
	"context"
	"net/netip"
	"sync"
	"time"
)

// An Upstream pulls topics from their origins while they have subscribers. It gives the events to Config.Logs, which
// appends them to the topics' logs.
type Upstream interface {
	// Pulls reports whether there is an origin to pull the topic from. It must be fast, and must not block. If the
	// answer changes, call Set.FollowAgain.
	Pulls(topic string) bool
	// Follow pulls a topic until ctx ends, and then returns. It makes its own retries.
	//
	// It is called when a topic gets its first subscriber, and only once at a time for each topic. client is the
	// address of that subscriber, and lastEventID the id from which it resumes; "" = none. ctx ends when the last
	// subscriber has left.
	//
	// Subscribers wait until Follow calls opened or returns, but at most five seconds. Then they get what the relay has
	// of the topic. opened says that older events are here, and that newer ones will come. Follow can call it more than
	// once.
	//
	// If Follow returns before it has called opened, the result is for the subscribers that wait. nil: the topic has no
	// upstream, and they get what is published to it. An error: Pending.Finish returns it, and there is no stream.
	// After Follow has returned, the next subscriber causes another call.
	Follow(ctx context.Context, topic string, client netip.Addr, lastEventID string, opened func()) error
}

// A following is one call of Upstream.Follow.
type following struct {
	// static after construction
	topic    *topic
	cancel   context.CancelFunc
	returned chan struct{} // closed when Follow has returned
	answered chan struct{} // closed when it has opened or returned

	once sync.Once // closes answered
	err  error     // why it did not open; set before answered is closed

	canceled bool // guarded by audience.mu
}

// answer ends the waiting for the upstream.
func (f *following) answer(err error) {
	f.once.Do(func() {
		f.err = err
		close(f.answered)
		f.topic.audience.wake()
	})
}

// hasAnswered reports whether subscribers need not wait for the upstream; f is nil if there is none.
func (f *following) hasAnswered() bool {
	if f == nil {
		return true
	}
	select {
	case <-f.answered:
		return true
	default:
		return false
	}
}

// refusal returns the error of the upstream, if there is one.
func (f *following) refusal() error {
	if f == nil || !f.hasAnswered() {
		return nil
	}
	return f.err
}

// join counts one more subscriber, which must call leave. For the first one, it opens the topic's log and follows its
// upstream. early reports whether the subscriber has come before the upstream's answer.
func (t *topic) join(client netip.Addr, lastEventID string) (f *following, early bool) {
	a := &t.audience
	a.mu.Lock()
	defer a.mu.Unlock()
	a.present++
	t.openOrClose()
	before := a.follow
	f = t.followUpstream(client, lastEventID)
	isNew := f != nil && f != before // and may have answered already, in its own goroutine
	return f, isNew || !f.hasAnswered()
}

// openOrClose keeps the log open while a subscriber needs it, and afterwards stops following the upstream.
// The caller holds audience.mu.
func (t *topic) openOrClose() {
	switch needed := t.audience.present > t.audience.parked; {
	case t.watched.Swap(needed) == needed:
	case needed:
		t.set.config.Logs.Open(t.logName())
	default:
		t.set.config.Logs.Close(t.logName())
		if f := t.audience.follow; f != nil {
			f.canceled = true
			f.cancel()
		}
	}
}

// FollowAgain follows the upstreams of topics that have subscribers, and had no upstream when these came.
func (s *Set) FollowAgain() {
	s.each(func(t *topic) {
		t.audience.mu.Lock()
		defer t.audience.mu.Unlock()
		if t.audience.present > 0 {
			t.followUpstream(netip.Addr{}, "")
		}
	})
}

// followUpstream returns the current call of Upstream.Follow, or starts one; nil = the topic has no upstream. The
// caller holds audience.mu.
func (t *topic) followUpstream(client netip.Addr, lastEventID string) *following {
	a := &t.audience
	if up := t.set.config.Upstream; up == nil || !up.Pulls(t.name) {
		return nil
	}
	before := a.follow
	if before != nil && !before.canceled {
		return before
	}
	ctx, cancel := context.WithCancel(t.set.running)
	f := &following{topic: t, cancel: cancel, returned: make(chan struct{}), answered: make(chan struct{})}
	a.follow = f
	t.set.retain(t) // for the goroutine, before the caller can leave
	t.set.background.Go(func() {
		defer t.set.release(t)
		if before != nil {
			<-before.returned
		}
		t.follow(ctx, f, client, lastEventID)
	})
	return f
}

// leave counts one subscriber less. After the last one, it closes the log and stops following the upstream.
func (t *topic) leave() {
	a := &t.audience
	a.mu.Lock()
	defer a.mu.Unlock()
	a.present--
	if t.openOrClose(); a.present == 0 {
		a.fanouts, a.paces, a.leftAt = nil, nil, uint32(time.Now().Unix())
		a.leaveSilence()
	}
}

// follow calls Upstream.Follow.
func (t *topic) follow(ctx context.Context, f *following, client netip.Addr, lastEventID string) {
	var err error
	if ctx.Err() == nil { // otherwise all subscribers have left meanwhile
		err = t.set.config.Upstream.Follow(ctx, t.name, client, lastEventID, func() { f.answer(nil) })
	}
	if err != nil && ctx.Err() == nil {
		t.set.config.Log.Debug("upstream could not open a topic", "topic", t.name, "error", err) // strangers can cause any number of these
	}
	t.audience.mu.Lock()
	if t.audience.follow == f {
		t.audience.follow = nil // the next subscriber asks again
	}
	t.audience.mu.Unlock()
	f.answer(err)
	f.cancel()
	close(f.returned)
}

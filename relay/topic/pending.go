package topic

import (
	"errors"
	"net/netip"
	"sync/atomic"
	"time"

	"freshet/relay/clients"
	"freshet/relay/push"
)

// Errors of Pending.Finish, in addition to those of an Upstream.
var (
	ErrEnded  = errors.New("the topic has ended")
	ErrErased = errors.New("the topic was erased")
	ErrGap    = errors.New("events after the last one that you have seen are gone") // for a client without control events
	ErrNoLog  = errors.New("the topic's log has not come to this relay")
)

// A Pending is one topic of a Subscription whose stream has not begun. These things must come first:
//
//	Join ─▶ the upstream has answered ─▶ the log is repaired and complete ─▶ the id has a place in it
//	     ─▶ earlier events are read ─▶ the state is compressed ─▶ Begin
//
// Most subscribers have all of them at once. The others wait without a goroutine: their waker is woken when they should
// check again. Only one goroutine at a time can call the methods.
type Pending struct {
	// static after construction
	topic     *topic
	client    netip.Addr
	waker     push.Fanout
	following *following // nil = the topic has no upstream
	selector             // without a pace

	beginning atomic.Pointer[beginning] // nil = not found yet

	from     Start // changed once, when the log is here; see Start.resolve
	need     need
	timeout  *time.Timer // runs while it waits for need
	since    time.Time   // when timeout was started
	searched bool        // findBeginning was called
	wasOpen  bool        // the log was complete, and had not ended
	expired  bool        // the client has seen the end of a topic that has been forgotten since
	unlisten func()      // removes waker from the topic's audience; nil = it is not there
	reaches  bool        // see ReachBack
	reading  *reading    // of earlier events; nil = none

	stateFirst time.Time // when a mirror asked with Request.StateFirst; zero = it did not
	lacksOlder bool      // the events that it needs have not come in time

	catchesUp    bool // it resumes with Request.CatchUp, and keeps its values while it gets a state
	acceptsState bool // skipToState is still to be tried

	logCheck   logCheck
	compressed snapshotRequest
}

// A need is what a Pending waits for, in this order.
type need uint8

const (
	needsUpstream need = iota
	needsRepair
	needsLog
	needsOlder
	needsLogCheck
	needsBeginning
	needsEarlier
	needsSnapshot
	needsNothing
)

// timeouts are how long a Pending waits before it continues without the need; 0 = for ever.
var timeouts = [...]time.Duration{
	needsUpstream:  5 * time.Second,
	needsRepair:    3 * time.Second,
	needsLog:       5 * time.Second,
	needsOlder:     5 * time.Second,
	needsLogCheck:  0, // as for needsBeginning
	needsBeginning: 0, // Config.Logs has its own timeout, which also works after a pause of this relay
	needsEarlier:   0, // the reading has its own timeout
	needsSnapshot:  snapshotTimeout,
}

// Over returns ErrEnded or ErrErased if a topic has no more events for a client that begins there. It creates no topic.
func (s *Set) Over(name string, from Start) error {
	t := s.find(name)
	if t == nil {
		return nil
	}
	defer s.release(t)
	return t.over(from)
}

// Join makes a client a subscriber of a topic, whose name must be valid. The error is clients.ErrFull if there are too
// many topics, or clients.ErrShare if the client subscribes to too many topics to which nobody has published. It is
// ErrNoLog if this relay lacks what the client needs and has no owner to get it from.
//
// Then call Waits until it returns false, and again whenever waker is woken. Then call Finish, and after that Begin or
// Leave.
func (s *Set) Join(name string, from Start, client netip.Addr, waker push.Fanout) (*Pending, error) {
	t, err := s.acquire(name, client)
	if err != nil {
		return nil, err
	}
	if !t.canServe(from) && s.isOwnerless() {
		s.release(t)
		return nil, ErrNoLog
	}
	t.refreshSource()
	asked := time.Now()
	following, early := t.join(client, from.After)
	p := &Pending{topic: t, from: from, client: client, waker: waker, following: following}
	if from.From == FromLive && early {
		p.from.Since = asked
	}
	return p, nil
}

// ReachBack lets the client get events from before the topic's log, if it asks for them and their origin has kept them.
// Call it before Waits.
func (p *Pending) ReachBack() { p.reaches = true }

// Waits reports whether the subscriber must wait for something.
func (p *Pending) Waits() bool {
	for ; p.need < needsNothing; p.need++ {
		if p.following.refusal() != nil {
			return false
		}
		for p.lacks(p.need) && p.mayWait() {
			if p.unlisten != nil {
				return true
			}
			p.unlisten = p.topic.audience.waiting.Add(p.waker) // and check again: it may have come meanwhile
		}
		p.stopTimeout()
		if p.need == needsOlder && p.awaitsOlder() {
			p.lacksOlder, p.need = true, needsNothing
			return false
		}
	}
	return false
}

func (p *Pending) lacks(n need) bool {
	t := p.topic
	switch n {
	case needsUpstream:
		return !p.following.hasAnswered() && !t.set.isOwnerless()
	case needsRepair:
		return t.isDeferred.Load() && !t.set.isOwnerless()
	case needsLog:
		ended, complete := t.ended.Load(), t.complete.Load()
		p.wasOpen = complete && !ended
		return !complete
	case needsOlder:
		return p.awaitsOlder()
	case needsLogCheck:
		return p.lacksLogCheck()
	case needsEarlier:
		if p.acceptsState {
			p.skipToState()
			p.acceptsState = false
		}
		if p.reading == nil && p.lacksEarlier() {
			p.reading = t.set.archives.consult(t, p.client)
		}
		return p.reading != nil && !p.reading.answered.Load()
	case needsSnapshot:
		return p.lacksSnapshot()
	}
	if !p.searched {
		p.searched = true
		t.expire(time.Now())
		p.from = p.from.resolve(t.ring())
		p.expired = p.wasOpen && p.from.SeenEnd && t.ring().Head().Seq == 0
		if p.expired { // no relay will bring the client's place, so do not wait for it
			p.from = Start{}
		}
		t.findBeginning(p.from, &p.selector, &p.beginning, p.waker.Wake)
	}
	return p.beginning.Load() == nil
}

// lacksEarlier reports whether the client asks for events that may be older than the log.
func (p *Pending) lacksEarlier() bool {
	if p.from.State { // the ids of an archive's events cannot say that a state is owed
		return false
	}
	b, archive := p.beginning.Load(), p.topic.set.config.Archive
	return p.reaches && archive != nil && (b.gap != "" || p.from.fromFirst()) && b.catchup == nil && !p.topic.erased.Load() && archive.Has(p.topic.name)
}

// mayWait reports whether the time for the current need is not over. It starts the timer.
func (p *Pending) mayWait() bool {
	limit := timeouts[p.need]
	if limit == 0 {
		return true
	}
	if p.timeout == nil {
		p.since = time.Now()
		p.timeout = time.AfterFunc(limit, p.waker.Wake)
	}
	return time.Since(p.since) < limit
}

func (p *Pending) stopTimeout() {
	if p.timeout != nil {
		p.timeout.Stop()
		p.timeout = nil
	}
}

// Finish ends the waiting. If there can be no stream, it returns why: one of the errors above, or that of the Upstream.
// Call it once.
func (p *Pending) Finish() error {
	p.stopTimeout()
	if p.unlisten != nil {
		p.unlisten()
	}
	b := p.beginning.Load()
	if b == nil {
		unknown := p.topic.beginUnknown()
		if b = &unknown; !p.beginning.CompareAndSwap(nil, b) {
			b = p.beginning.Load() // findBeginning was faster
		}
	}
	if p.reading != nil {
		if p.reading.answered.Load() { // otherwise the client has gone
			b = b.withArchive(p.reading, p.from)
			p.beginning.Store(b)
		}
		if b.archive == nil {
			p.topic.set.archives.leave(p.reading)
		}
	}
	p.finishSnapshot(b)
	if p.asksForSkipped(b) {
		b.gap = gapSkipped
	}
	switch {
	case b.catchup != nil || b.archive != nil || b.hasState(p.from):
	case b.gap == "":
		b.cursor = p.skipOthers(b.log.ring, b.cursor)
	case p.from.digest.withoutBoundary() != 0:
		p.visited += b.findDigest(p.from)
	}
	// An empty log is dropped when its last subscriber leaves. If Join raced with that, it reopens the log.
	reopens := p.wasOpen && b.gap == "" && b.log.ring.Head().Seq == 0
	switch err := p.following.refusal(); {
	case err != nil:
		return err
	case p.lacksOlder, !p.topic.complete.Load() && !reopens:
		return ErrNoLog
	case p.topic.erased.Load():
		return ErrErased
	case p.expired, p.topic.ended.Load() && b.isAtEnd(p.from):
		return ErrEnded
	case p.from.Quiet && (b.gap != "" || isControl(b.log.ring, b.cursor)):
		return ErrGap
	}
	p.topic.checkSilence()
	return nil
}

// Leave ends the subscription without a stream.
func (p *Pending) Leave() {
	b := p.beginning.Load()
	b.discard(p.topic)
	if b.archive != nil {
		p.topic.set.archives.leave(b.archive.reading)
	}
	p.compressed.snapshot.release()
	p.topic.leave()
	p.topic.set.release(p.topic)
}

// A Client has what a stream needs to know about its client.
type Client struct {
	Holder *clients.Holder // passed to Config.Left in the end
	Gzip   bool            // the stream is compressed
	Login  Login           // the stream ends with it; nil = there is none
}

// Begin returns the stream. The caller gives it to an engine, together with Fanout. gap reports whether the client has
// missed events.
func (p *Pending) Begin(c Client) (stream push.Body, gap bool) {
	sub := Subscription{set: p.topic.set, parts: []Part{{p.topic.name, p.from, p, c.Login}}}
	stream = sub.SSE(c.Holder, SSEOptions{Gzip: c.Gzip})
	return stream, sub.gap
}

// Fanout returns the Fanout that wakes the stream in engine e. every is the same as for Set.Begin.
func (p *Pending) Fanout(e push.Engine, every time.Duration) push.Fanout {
	return p.topic.fanout(e, p.topic.pace(every, false))
}

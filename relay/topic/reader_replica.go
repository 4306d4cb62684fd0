package topic

import (
	"math"
	"time"

	"freshet/relay/clients"
	"freshet/relay/internal/replication"
	"freshet/relay/push"
	"freshet/ringbuf"
)

// A mirror needs the log itself, not one client's view of it. So where a client would get a gap or
// a catch-up, a mirror gets a new copy. Its stream outlasts the topic's end, to carry an erasure.

// replicaProgress is what a mirror has been sent.
type replicaProgress struct {
	copy       *copyProgress // nil = the mirror has the log up to the cursor
	status     replication.Status
	hasStatus  bool
	lostBefore uint64
	parked     bool
	backlog    int // see Subscription.ReplicateWithin
	race       race
	asked      time.Time // when the mirror's request arrived; see replication.Pulse
}

// replicaEncoder writes the frames of package replication. The Data of a control item is a frame.
type replicaEncoder struct{}

func (replicaEncoder) Heartbeat() []byte { return replication.Heartbeat }

func (replicaEncoder) Append(dst []byte, it *Item) []byte {
	if it.Kind == ItemEvent {
		return replication.AppendEvent(dst, &it.Event)
	}
	return append(dst, it.Data...)
}

func (b *batch) offerFrame(r *reader, frame []byte) bool {
	b.item = Item{Kind: ItemControl, Data: frame}
	return b.offer(r, nil)
}

// Replicate is Stream for a Request with Mirror.
//
// Deprecated: Use ReplicateWithin.
func (sub *Subscription) Replicate(holder *clients.Holder) *Stream {
	return sub.ReplicateWithin(holder, 0)
}

// ReplicateWithin is Replicate for a mirror whose copies may have about so many bytes of the log;
// 0 = all. The state stands in for older events.
func (sub *Subscription) ReplicateWithin(holder *clients.Holder, backlog int) *Stream {
	p := sub.parts[0].Pending
	log := p.topic.log.Load()
	at, found := log.ring.Find(p.from.After)
	resumes := found == ringbuf.Known && log.ring.Before(at).String() == p.from.After
	p.beginning.Swap(&beginning{log: log, cursor: at}).discard(p.topic)
	p.from = Start{}
	s := sub.Stream(holder, replicaEncoder{})
	r := &s.readers[0]
	if r.replica = (&replicaProgress{backlog: backlog, asked: sub.asked}); !resumes {
		r.oweCopy()
	}
	if !resumes && !p.stateFirst.IsZero() {
		r.deferOlder(p.stateFirst)
	}
	return s
}

// ReplicateDeflated is ReplicateWithin for a mirror that accepts compression.
func (sub *Subscription) ReplicateDeflated(holder *clients.Holder, backlog int) push.Body {
	t := sub.parts[0].Pending.topic
	s := sub.ReplicateWithin(holder, backlog)
	return &deflatedReplica{Wrapper: push.Wrapper{Body: s}, topic: t, reader: &s.readers[0]}
}

// RouteFrame tells a mirror where the id of a finished subscription leads.
func (sub *Subscription) RouteFrame() []byte {
	p := sub.parts[0].Pending
	b := p.beginning.Load()
	ring := b.log.ring
	route := ringbuf.Route{After: b.cursor.Seq(), Vanished: b.gap != ""}
	switch _, known := ring.Locate(p.from.After); {
	case b.gap == gapEvicted:
		route = ringbuf.Route{Found: ringbuf.Evicted}
	case b.catchup != nil:
		route.Lost, route.Skip, route.Missing = b.catchup.lost, b.catchup.skip, b.catchup.missing
	case b.gap != "" && !known && route.After <= p.topic.oldest(ring).Seq():
		route = ringbuf.Route{Found: ringbuf.Unknown}
	}
	return replication.JSON(replication.KindRoute, replication.Route{Route: route, Head: ring.Head()})
}

// LogHasMerges is LogMerged for Logs whose routes are final, so that no subscriber needs a new one.
func (s *Set) LogHasMerges(name string) {
	if t := s.kept(name); t != nil {
		t.catchups.linearAfter.Store(math.MaxUint64)
	}
}

// LogMergedUpTo is called when the event at seq also stood on a lost branch. Mirrors are told, since
// an origin's id up to there does not say which events its client has seen.
func (s *Set) LogMergedUpTo(name string, seq uint64) {
	if t := s.keep(name); seq > t.catchups.mergedUpTo.Load() {
		t.catchups.mergedUpTo.Store(seq)
		t.audience.wake()
	}
}

// LogUncompressed says whether a mirror's upstream excludes a topic from compression.
func (s *Set) LogUncompressed(name string, excluded bool) { s.keep(name).uncompressed.Store(excluded) }

func (t *topic) isUncompressed() bool {
	decide := t.set.config.Uncompressed
	return decide != nil && decide(t.name, t.uncompressed.Load())
}

func (r *reader) oweCopy() {
	sent, oldest, events := r.replica, r.ring.Oldest(), r.ring.Len()
	if size := r.ring.LogBytes() + events*replication.EventOverhead; sent.backlog > 0 && size > sent.backlog {
		oldest = r.ring.Last(events * sent.backlog / size)
	}
	head := r.ring.Latest()
	c := &copyProgress{began: time.Now(), oldest: oldest, head: head, goal: head}
	c.hasOlder = r.sub.topic.lacksOlder.Load()
	*sent = replicaProgress{copy: c, parked: sent.parked, backlog: sent.backlog, asked: sent.asked}
	r.sub.cursor = ringbuf.Cursor{}
}

// readReplica is read for a mirror.
func (r *reader) readReplica(b *batch) readResult {
	s, t, result := r.sub, r.sub.topic, readAgain
	for result == readAgain {
		announced := t.visible.Load() // before the status, which must cover the events that follow it
		switch log := t.log.Load(); {
		case r.ending != notEnding:
			return readIdle
		case !t.complete.Load() || r.replica.status.Erased:
			r.ending = EndingTopic
		case s.revision != log.number:
			r.moveReplicaTo(log)
		case s.loginIsDue():
			r.checkLogin()
		case r.replica.copy != nil && !t.erased.Load():
			result = r.readCopy(b, announced)
		case !r.offerStatus(b):
			return readFull
		case t.erased.Load(): // the stream ends once a status has said so
		case s.cursor.Seq() < r.ring.Oldest().Seq():
			r.oweCopy()
		case r.losesRace():
			r.oweCopy()
			r.replica.copy.skips = true
		case r.ring.Lag(s.cursor) > 0 && s.cursor.Seq() < announced:
			result = r.readConsecutive(b, announced)
		case t.set.drain.includes(s.rank):
			r.ending = EndingDrain
		default:
			return readIdle
		}
	}
	return result
}

// moveReplicaTo is moveTo for a mirror. One that lacks older events fetches them itself.
func (r *reader) moveReplicaTo(log *revision) {
	goesOn := r.ring == log.ring || log.isExtendedSince(r.sub.revision)
	r.sub.revision, r.ring = log.number, log.ring
	if !goesOn {
		r.oweCopy()
	}
}

func (r *reader) replicaStatus() replication.Status {
	t := r.sub.topic
	status := replication.Status{
		Limits: r.ring.Limits(),
		Merged: t.catchups.linearAfter.Load() == math.MaxUint64,
		Ended:  t.ended.Load() && r.ring.Lag(r.sub.cursor) == 0,
		Erased: t.erased.Load(),

		MergedUpTo:   t.catchups.mergedUpTo.Load(),
		Uncompressed: t.isUncompressed(),
		EventTimeout: t.eventTimeout(),
	}
	head := r.ring.Head() // before LastEvent, which must cover it
	last := r.ring.LastEvent()
	if newest, ok := r.ring.At(head); ok && !last.IsZero() && newest.Commit.After(last) {
		status.ExpiredUpTo, status.LastEvent = head.Seq, last.UnixMilli()
	}
	if status.Limits.Age == 0 {
		status.Limits.Age = t.rule().Age
	}
	if source := t.audience.source.Load(); source.isDown() {
		status.DownSince = source.since.Unix()
	}
	return status
}

// offerStatus offers what has changed besides the events, and reports whether it fits.
func (r *reader) offerStatus(b *batch) bool {
	sent := r.replica
	if status := r.replicaStatus(); status != sent.status || !sent.hasStatus {
		if !b.offerFrame(r, replication.JSON(replication.KindStatus, status)) {
			return false
		}
		sent.status, sent.hasStatus = status, true
		r.park(status.Ended || status.Erased)
	}
	if seq, partial := r.ring.LostUpTo(); partial && seq >= sent.lostBefore && !r.isStale() {
		if !b.offerFrame(r, replication.JSON(replication.KindPartial, seq)) {
			return false
		}
		sent.lostBefore = seq + 1
	}
	return true
}

// park says whether the reader is a mirror that only waits for an erasure. Then it does not hold the
// log open, or an ended topic would never be forgotten.
func (r *reader) park(parked bool) {
	if r.replica == nil || r.replica.parked == parked {
		return
	}
	t := r.sub.topic
	t.audience.mu.Lock()
	defer t.audience.mu.Unlock()
	if r.replica.parked = parked; parked {
		t.audience.parked++
	} else {
		t.audience.parked--
	}
	t.openOrClose()
}

// readConsecutive offers the events at the cursor, unless they are evicted.
func (r *reader) readConsecutive(b *batch, upTo uint64) readResult {
	next := r.sub.cursor
	events, _ := r.fetch(r.ring, nil, &next, ringbuf.CursorAfter(min(upTo, r.ring.Latest().Seq())), b.events[:0])
	return r.offerAll(b, events, next)
}

// offerAll offers events, and moves the cursor to next if all fit.
func (r *reader) offerAll(b *batch, events []ringbuf.Event, next ringbuf.Cursor) readResult {
	for i := range events {
		if !b.offerEvent(r, &events[i], nil, false) {
			return readFull
		}
		r.sub.cursor = ringbuf.CursorAfter(events[i].At.Seq)
	}
	r.sub.cursor = next
	return readAgain
}

// readCopy offers the next part of a copy. Whenever the ring has evicted the events at the cursor,
// the state stands in for them. So a copy pins no memory, unless the log outruns it.
func (r *reader) readCopy(b *batch, upTo uint64) readResult {
	c, next := r.replica.copy, r.sub.cursor
	switch oldest := ringbuf.CursorAfter(max(r.ring.Oldest().Seq(), c.oldest.Seq())); {
	case !c.announced:
		if c.announced = b.offerFrame(r, replication.Append(nil, replication.KindCopy, nil)); !c.announced {
			return readFull
		}
	case r.wantsSkip() && r.canSkip():
		return r.skipToHead(b)
	case next.Seq() < oldest.Seq():
		events, _, _ := r.ring.Changes(&next, ringbuf.StateQuery{UpTo: oldest, Bytes: b.room()})
		if oldest != c.oldest && r.copyMissedRemoval(oldest) {
			r.oweCopy()
			break
		}
		c.base, c.goal = oldest, r.ring.Latest()
		return r.offerAll(b, events, next)
	case r.ring.Lag(next) > 0 && next.Seq() < min(upTo, c.goal.Seq()):
		c.isInLog = true
		return r.readConsecutive(b, upTo)
	default:
		frame := replication.JSON(replication.KindCheckpoint, r.checkpoint(c.base))
		if r.isStale() {
			break
		}
		if !b.offerFrame(r, frame) {
			return readFull
		}
		r.replica.copy = nil
	}
	return readAgain
}

// copyMissedRemoval reports whether the state has forgotten a change to a key that was sent.
func (r *reader) copyMissedRemoval(upTo ringbuf.Cursor) bool {
	at := r.sub.cursor
	_, _, lost := r.ring.Changes(&at, ringbuf.StateQuery{Since: r.replica.copy.oldest, UpTo: upTo})
	return lost && r.ring.HasKeys() && !r.ring.Partial()
}

// maxChanged bounds a checkpoint's frame. Beyond it, a filtered client that resumes at the mirror
// from before the copy gets a conservative gap.
const maxChanged = 8192

func (r *reader) checkpoint(base ringbuf.Cursor) replication.Checkpoint {
	c := r.ring.CheckpointAfter(base, base)
	if len(c.Changed) > maxChanged {
		c.Changed, c.Horizon.Keyed = nil, base.Seq()
	}
	return replication.Checkpoint{
		Base: r.ring.Before(base), Branches: r.ring.Branches(base),
		Changed: c.Changed, Horizon: c.Horizon, Status: r.replicaStatus(),
		LastEvent: c.LastEvent, HasOlder: r.replica.copy.hasOlder,
		FollowsSkip: r.ring.FollowsSkip() && base == r.ring.Oldest(),
		SkippedAt:   r.ring.SkippedAt().UnixMilli(),
	}
}

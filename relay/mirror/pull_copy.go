package mirror

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"math"
	"time"

	"freshet/relay/internal/replication"
	"freshet/relay/topic"
	"freshet/ringbuf"
)

var (
	errBehind   = errors.New("the upstream's log is behind the mirror's")
	errNoMemory = errors.New("the topics that are being copied exceed limits.memory")
)

// A topicCopy is a log that subscribers do not see yet.
type topicCopy struct {
	events   []replication.Event // until the checkpoint
	ring     *ringbuf.Ring       // from then on
	status   replication.Status
	reserved int64 // of memory.loading
	hasOlder bool  // see replication.Checkpoint
}

// readCopy reads a copy of the topic, and replaces the replica's ring by it.
func (p *pull) readCopy() (err error) {
	r := p.replica
	var c topicCopy
	defer func() {
		if r.mirror.loading.Add(-c.reserved); err != nil {
			p.discarded = c.reserved
		}
	}()
	for c.ring == nil {
		if err := p.extend(&c); err != nil {
			return err
		}
	}
	var old *ringbuf.Ring
	var revived bool
	var outage time.Duration
	r.update(func() { old, revived, outage = r.ring, r.isRevivedBy(c.status), time.Since(r.since) })
	var lost *lostBranch
	switch {
	case revived && c.ring.Head().Seq == 0 && p.round > 0: // it was forgotten, even if its feed is down
	case revived && c.status.DownSince != 0 && !p.connected: // the upstream may have missed the end
		return errBehind
	case old != nil && !contains(c.ring, old.Head()):
		if lost, err = p.reconcile(old, &c, outage); err != nil {
			return err
		}
	}
	r.update(func() {
		if r.ring != nil {
			r.noteSkip(c.ring)
		} else if c.hasOlder {
			r.beginBackfill(c.ring)
		}
		r.install(c.ring, c.status, lost.router(c.ring))
		r.copied = int(c.reserved)
		p.confirm(c.status)
	})
	r.mirror.freeMemory()
	return nil
}

// reconcile decides about a copy that lacks events of the old log, and returns where they went.
//
// Values must not run backwards because an upstream lags. So a copy that is only a beginning of the old
// log is the last resort, for when those events are lost: the upstream says so, or it has nothing at
// all, or it has not reported an outage in the time in which a cut-off one does.
func (p *pull) reconcile(old *ringbuf.Ring, c *topicCopy, outage time.Duration) (*lostBranch, error) {
	head, up := c.ring.Head(), c.status.DownSince == 0
	behind := contains(old, head) && !p.connected && (head.Seq > 0 || !up)
	if behind && p.round == 0 {
		return nil, errBehind
	}
	lost, err := p.traceBranch(old, c)
	if err == nil && behind && lost == nil && (!up || outage < 2*outageNotice) {
		err = errBehind
	}
	return lost, err
}

// traceBranch asks where the events went that only the old log has, and reads the stream until the
// copy has them. It returns nil if the upstream does not know.
func (p *pull) traceBranch(old *ringbuf.Ring, c *topicCopy) (*lostBranch, error) {
	ctx, cancel := context.WithTimeout(p.replica.ctx, responseTimeout)
	defer cancel()
	route, err := p.replica.askRoute(ctx, p.from, old.Head().String())
	if err != nil || route.Found != ringbuf.Known {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { p.stream.cancel(errSilent) })()
	for c.ring == nil || !contains(c.ring, route.Head) {
		if err := p.extend(c); err != nil {
			return nil, err
		}
	}
	if route.Vanished {
		route.Route = ringbuf.Route{After: route.After, Vanished: true}
	}
	return newLostBranch(old, c.ring, route.Route), nil
}

// extend applies the next frame to a copy.
func (p *pull) extend(c *topicCopy) error {
	m := p.replica.mirror
	kind, payload, err := p.stream.next()
	if err != nil {
		return err
	}
	if kind == replication.KindCopy {
		m.loading.Add(-c.reserved)
		*c = topicCopy{}
		return nil
	}
	size := int64(len(payload) + replication.EventOverhead)
	if c.reserved += size; m.loading.Add(size) > m.limit.Load() {
		return errNoMemory
	}
	return c.apply(kind, payload)
}

func (c *topicCopy) apply(kind replication.Kind, payload []byte) (err error) {
	switch kind {
	case replication.KindEvent:
		e, err := replication.ParseEvent(payload)
		if err != nil {
			return err
		}
		if c.ring != nil {
			return appendEvents(c.ring, []replication.Event{e})
		}
		c.events = append(c.events, e)
	case replication.KindCheckpoint:
		var checkpoint replication.Checkpoint
		if err = json.Unmarshal(payload, &checkpoint); err == nil {
			err = c.restore(&checkpoint)
		}
	case replication.KindStatus:
		c.status, err = parseStatus(payload)
	case replication.KindPartial:
		var seq uint64
		if err = json.Unmarshal(payload, &seq); err == nil && c.ring != nil {
			c.ring.MarkPartial(seq)
		}
	}
	return err
}

// restore turns the events into a ring.
func (c *topicCopy) restore(checkpoint *replication.Checkpoint) error {
	switch {
	case checkpoint.Status.Erased:
		return topic.ErrErased
	case c.ring != nil || checkpoint.Base.Seq > math.MaxInt64:
		return errOutOfOrder
	}
	state, log := ringbuf.Checkpoint{Changed: checkpoint.Changed, Horizon: checkpoint.Horizon}, c.events
	for ; len(log) > 0 && log[0].At.Seq <= checkpoint.Base.Seq; log = log[1:] {
		state.Events = append(state.Events, ringbuf.NewEvent(log[0].At, log[0].Entry))
	}
	c.events, c.status, c.hasOlder = nil, checkpoint.Status, checkpoint.HasOlder
	c.ring = ringbuf.New(c.status.Limits, checkpoint.Base, checkpoint.Branches...)
	c.ring.Restore(state)
	if checkpoint.FollowsSkip {
		latest := max(time.Now().UnixMilli(), checkpoint.LastEvent)
		c.ring.MarkSkipAt(time.UnixMilli(cmp.Or(checkpoint.SkippedAt, latest)))
	}
	err := appendEvents(c.ring, log)
	if checkpoint.LastEvent != 0 { // some of those events may be expiries
		c.ring.SetLastEvent(time.UnixMilli(checkpoint.LastEvent))
	}
	return err
}

// contains reports whether a position is part of a log, evicted or not.
func contains(ring *ringbuf.Ring, p ringbuf.Position) bool {
	at, ok := ring.Locate(p.String())
	return p.Seq == 0 || ok && ring.Before(at) == p
}

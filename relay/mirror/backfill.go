package mirror

import (
	"context"
	"errors"
	"time"

	"freshet/relay/internal/replication"
	"freshet/ringbuf"
)

// A topic's first copy can leave out the older events, so that its first viewer waits only for the
// state. A second stream then brings an ordinary copy. That is continued with the events that the
// replica has got meanwhile, and replaces its ring.
//
// A replica has at most one such stream, so Config.MaxPulls bounds their number, and limits.memory what
// they have read. A lower limit would make first viewers queue for round trips. But on a narrow path all
// would end together, and late. So a fetch that proves slow, or runs out of memory, needs one of a few slots.
// The upstream gives all fetches one share of the connection, so that they do not hold up live topics.

const (
	slowBackfill     = 2 * time.Second // from the response's header
	maxSlowBackfills = 16
)

var (
	errNoOlder = errors.New("the upstream's copy does not continue in the mirror's log")
	errNoSlot  = errors.New("other topics are fetching their older events")
)

// A backfill is the older events that a replica waits for.
type backfill struct {
	ring   *ringbuf.Ring  // that lacks them
	base   ringbuf.Cursor // where it began
	cancel context.CancelFunc

	hasSlot bool // of Mirror.backfills; owned by the backfill's goroutine
}

// trySlot reports whether b has a slot, or gets one at once.
func (m *Mirror) trySlot(b *backfill) bool {
	if !b.hasSlot {
		select {
		case m.backfills <- struct{}{}:
			b.hasSlot = true
		default:
		}
	}
	return b.hasSlot
}

// fetchInTurn is fetchOlder, and repeats it with a slot if it needs one.
func (r *replica) fetchInTurn(ctx context.Context, b *backfill) error {
	slots := r.mirror.backfills
	defer func() {
		if b.hasSlot {
			b.hasSlot = false
			<-slots
		}
	}()
	if err := r.fetchOlder(ctx, b); err != errNoSlot {
		return err
	}
	select {
	case slots <- struct{}{}:
		b.hasSlot = true
		return r.fetchOlder(ctx, b)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// beginBackfill precedes the installation of a copy that lacks older events. The replica is locked.
func (r *replica) beginBackfill(ring *ringbuf.Ring) {
	ctx, cancel := context.WithCancel(r.ctx)
	b := &backfill{ring: ring, base: ring.Oldest(), cancel: cancel}
	r.backfill = b
	r.mirror.topics.LogLacksOlder(r.log)
	r.mirror.background.Go(func() {
		for failures := 1; ctx.Err() == nil; failures++ {
			if r.fetchInTurn(ctx, b) != nil {
				r.mirror.backOff(ctx, failures)
			}
		}
	})
}

// reviewBackfill gives the older events up if the ring has evicted newer ones, or was replaced. The
// replica is locked.
func (r *replica) reviewBackfill() {
	if b := r.backfill; b != nil && (r.ring != b.ring || r.ring.Oldest() != b.base) {
		r.endBackfill(nil)
	}
}

func (r *replica) endBackfill(extended *ringbuf.Ring) {
	r.backfill.cancel()
	r.backfill = nil
	r.mirror.topics.LogBackfilled(r.log, extended)
}

// fetchOlder is one attempt. Unless it fails, the backfill has ended.
func (r *replica) fetchOlder(ctx context.Context, b *backfill) error {
	m := r.mirror
	var c topicCopy
	defer func() { m.loading.Add(-c.reserved) }()
	err := r.readSecondCopy(ctx, b, &c)
	switch {
	case err == errNoMemory && c.reserved > m.limit.Load()/2: // they would be evicted anyway
		c.ring = nil
	case err == errNoMemory && !b.hasSlot:
		return errNoSlot
	case err != nil:
		return err
	}
	for deadline := time.After(responseTimeout); ; {
		var grew <-chan struct{}
		r.update(func() {
			switch {
			case r.backfill != b:
			case c.ring == nil || c.ring.Oldest().Seq() >= b.base.Seq():
				r.endBackfill(nil)
			case c.ring.Head().Seq > r.ring.Head().Seq:
				grew = r.grew.next()
			default:
				err = r.extendBack(c.ring)
			}
		})
		if grew == nil {
			m.freeMemory()
			return err
		}
		select {
		case <-grew:
		case <-deadline:
			return errSilent
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// readSecondCopy reads a whole copy from the upstream that the replica follows.
func (r *replica) readSecondCopy(ctx context.Context, b *backfill, c *topicCopy) (err error) {
	p := pull{replica: r}
	req := request{topic: r.name, token: r.mirror.tokenFor(r.name), older: true}
	r.update(func() { p.from, req.backlog = r.upstream, r.backlog() })
	if p.from == nil {
		return errUnavailable
	}
	if p.stream, err = p.from.open(ctx, req); err != nil {
		return err
	}
	defer p.stream.close()
	for began := time.Now(); c.ring == nil && err == nil; {
		if time.Since(began) > slowBackfill && !r.mirror.trySlot(b) {
			return errNoSlot
		}
		err = p.extend(c)
	}
	return err
}

// extendBack continues a copy that has older events up to the replica's head, and shows it. The replica
// is locked.
func (r *replica) extendBack(older *ringbuf.Ring) error {
	at := older.Latest()
	if !contains(r.ring, older.Head()) || at.Seq() < r.ring.Oldest().Seq() {
		return errNoOlder
	}
	older.SetLimits(r.ring.Limits())
	for r.ring.Lag(at) > 0 {
		e, _, _ := r.ring.Step(&at)
		entry := ringbuf.Entry{Body: e.Body, Commit: e.Commit, Settled: true}
		if e.OwnID {
			entry.ID = string(e.ID)
		}
		if err := appendEvents(older, []replication.Event{{At: e.At, Entry: entry}}); err != nil {
			return err
		}
	}
	if seq, isPartial := r.ring.LostUpTo(); isPartial && r.dropped == 0 {
		older.MarkPartial(seq)
	}
	if last := r.ring.LastEvent(); !last.IsZero() {
		older.SetLastEvent(last)
	}
	older.SetWindow(r.mirror.rules.Load().For(r.name).Window)
	r.ring, r.dropped = older, 0
	r.copied += older.LogBytes()
	r.endBackfill(older)
	return nil
}

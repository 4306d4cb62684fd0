package mirror

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"freshet/origin/sse"
	"freshet/relay/clients"
	"freshet/relay/internal/replication"
	"freshet/relay/topic"
	"freshet/ringbuf"
)

// A replica is one topic at the mirror.
type replica struct {
	// static after construction
	mirror    *Mirror
	name, log string     // of the topic, and of its log
	client    netip.Addr // who caused it
	isResumed bool       // that client came with an id, and so needs the older events at once
	created   time.Time
	holder    *clients.Holder
	ctx       context.Context
	cancel    context.CancelFunc // called under mu, when the replica is dropped

	// guarded by Mirror.mu
	users    int // calls of Follow
	lastUsed time.Time

	// mu guards what follows, and is held for each report to the Set.
	mu       sync.Mutex
	ring     *ringbuf.Ring // nil = no copy has come yet
	ended    bool
	refusal  error // for new subscribers; nil = none
	current  currency
	skipped  time.Time // see noteSkip
	backfill *backfill // nil = it waits for no older events
	connection
	weight
	resumes
	answered signal // ring or refusal was set
	grew     signal
}

// connection is the state of a replica's stream.
type connection struct {
	upstream  *upstream // nil = there is no stream
	hangUp    func()    // ends the stream
	since     time.Time // when upstream last changed
	downSince int64     // as the upstream has reported it
	needsCopy bool      // the next stream must not resume

	expiredUpTo uint64 // see replication.Status

	copied    int // bytes of the latest copy
	overflows int // copies since then that exceeded the memory
}

// A signal wakes goroutines that wait for a change. Its owner's lock guards it.
type signal struct{ c chan struct{} }

func (s *signal) next() <-chan struct{} {
	if s.c == nil {
		s.c = make(chan struct{})
	}
	return s.c
}

func (s *signal) raise() {
	if s.c != nil {
		close(s.c)
		s.c = nil
	}
}

func newReplica(m *Mirror, name string, client netip.Addr) *replica {
	r := &replica{mirror: m, name: name, log: sse.LogName(name), client: client, created: time.Now()}
	r.queued.Owner = r
	r.ctx, r.cancel = context.WithCancel(m.running)
	return r
}

// update calls change under the lock, unless the replica was dropped: its topic may have a new one.
// The methods below are called within it.
func (r *replica) update(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ctx.Err() == nil {
		change()
		r.reviewBackfill()
		r.weigh()
	}
}

// install shows a copy to subscribers. Those of the previous one continue where route says.
func (r *replica) install(ring *ringbuf.Ring, status replication.Status, route func(ringbuf.Place) ringbuf.Route) {
	topics, first := r.mirror.topics, r.ring == nil
	if r.isRevivedBy(status) {
		topics.LogForgotten(r.log)
		r.ended, first = false, true
	}
	r.ring, r.needsCopy, r.dropped, r.overflows = ring, false, 0, 0
	rule := r.mirror.rules.Load().For(r.name)
	ring.SetWindow(rule.Window)
	if newest, ok := ring.At(ring.Head()); ok {
		r.demand.Changed = time.Duration(newest.Commit.UnixNano())
	}
	r.demand.Priority = rule.Priority
	r.mergedUpTo = 0
	r.noteMerges(status.MergedUpTo)
	growth := ringbuf.Growth{Head: ring.Head().Seq, Commit: time.Now()}
	if first {
		topics.LogGrew(r.log, ring, growth)
		r.setStatus(status) // before anybody is served
		topics.LogOpened(r.log, ring)
	} else {
		topics.LogReplaced(r.log, ring, growth, route)
	}
	r.mirror.metrics.copies.Inc()
	r.grew.raise()
}

// isRevivedBy reports whether the topic has ended here, but not at the upstream: a crash has lost
// the end, or the topic was forgotten and its name is in use again.
func (r *replica) isRevivedBy(status replication.Status) bool {
	return r.ended && (!status.Ended || r.refusal == topic.ErrErased)
}

// append adds events to the ring that subscribers read.
func (r *replica) append(events []replication.Event) error {
	for i := range events {
		events[i].Expiry = events[i].At.Seq <= r.expiredUpTo
	}
	err := appendEvents(r.ring, events)
	growth := ringbuf.Growth{Head: r.ring.Head().Seq, Events: len(events)}
	for i := range events {
		growth.Commit = events[i].Commit
		growth.Bytes += len(events[i].Body)
	}
	r.demand.Changed = time.Duration(growth.Commit.UnixNano())
	r.mirror.topics.LogGrew(r.log, r.ring, growth)
	r.grew.raise()
	r.needsCopy = r.needsCopy || err != nil
	return err
}

// appendEvents appends events at their positions, which must continue the log.
func appendEvents(ring *ringbuf.Ring, events []replication.Event) error {
	for i := range events {
		e, head := &events[i], ring.Head()
		if e.At.Seq != head.Seq+1 || e.At.Epoch != head.Epoch && !ring.Begin(e.At.Epoch) {
			return fmt.Errorf("the upstream sent event %v after %v", e.At, head)
		}
		ring.Append(e.Entry)
	}
	return nil
}

// The reporters of freshet.source.
const (
	reportedUpstream = "mirror: upstream"
	reportedHere     = "mirror: connection"
)

func (r *replica) setStatus(status replication.Status) {
	topics := r.mirror.topics
	if status.Limits != r.ring.Limits() {
		r.ring.SetLimits(status.Limits)
	}
	if r.downSince = status.DownSince; r.downSince != 0 {
		topics.SourceDown(reportedUpstream, r.name, time.Unix(r.downSince, 0))
	} else {
		topics.SourceUp(reportedUpstream, r.name)
	}
	topics.LogUncompressed(r.log, status.Uncompressed)
	topics.LogEventTimeout(r.log, status.EventTimeout)
	r.expiredUpTo = status.ExpiredUpTo
	if status.LastEvent != 0 {
		r.ring.SetLastEvent(time.UnixMilli(status.LastEvent))
	}
	r.noteMerges(status.MergedUpTo)
	if status.Merged {
		topics.LogHasMerges(r.log)
	}
	if status.Ended {
		r.end(false)
	}
}

func (r *replica) noteMerges(upTo uint64) {
	if upTo > r.mergedUpTo {
		r.mergedUpTo = upTo
		r.mirror.topics.LogMergedUpTo(r.log, upTo)
	}
}

func (r *replica) end(erased bool) {
	if r.ring == nil {
		return
	}
	r.ended = true
	if r.mirror.topics.LogEnded(r.log, erased); erased {
		r.ring.Erase()
		r.needsCopy = true
	}
}

func (r *replica) setRefusal(err error) {
	r.refusal = err
	r.answered.raise()
}

// withdraw refuses new subscribers, ends the streams of the others, and discards the log.
func (r *replica) withdraw(refusal error, why topic.Ending) {
	r.setRefusal(refusal)
	if r.ring != nil {
		r.mirror.topics.LogWithdrawn(r.log, why)
		r.ring, r.ended, r.dropped = nil, false, 0
	}
}

// outageNotice is how long a topic has no stream before its subscribers get freshet.source.
const outageNotice = 10 * time.Second

// checkConnection reports an outage to subscribers, and returns whether there is one.
func (r *replica) checkConnection(now time.Time) (disconnected bool) {
	m := r.mirror
	switch {
	case now.Sub(r.since) < outageNotice || r.ended:
	case r.upstream == nil:
		m.topics.SourceDown(reportedHere, r.name, r.since)
		return true
	case r.downSince != 0 && len(m.upstreams) > 1: // another upstream may not be cut off
		r.hangUp()
	}
	return false
}

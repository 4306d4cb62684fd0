package feeds

import (
	"context"
	"errors"
	"math"
	"time"

	"freshet/cluster"
	"freshet/origin"
	"freshet/origin/sse"
	"freshet/relay"
	"freshet/ringbuf"
)

// states reads the state of topics for polls and snapshots. The relay that pulls a feed need not own
// its topics, so it follows them as a subscriber's relay does.
type states struct {
	// Static after construction.
	node     *cluster.Node
	relay    *relay.Relay
	describe func(ctx context.Context, log string) (cluster.TopicStatus, bool, error) // node.TopicAnywhere
}

// A store is the origin.Store of one feed.
type store struct {
	*states
	commit relay.CommitFeed
}

const (
	logTimeout    = 5 * time.Second // for a topic's log to come to this relay
	commitTimeout = time.Second     // for the feed's own commit to show in it; a partition may have lost it
)

// State implements origin.Store.
func (s *states) State(ctx context.Context, topic, after string) (origin.State, error) {
	return s.read(ctx, topic, func(ring *ringbuf.Ring, waited time.Duration) bool {
		return after == "" || hasReached(ring, after) || waited > commitTimeout
	})
}

// CurrentState is an optional method of origin.Store. The log here may lag behind the cursor that
// another relay has recorded. Unless the feed's own commit shows otherwise, it must first reach the end
// of the owner's log.
func (s *states) CurrentState(ctx context.Context, topic, after string) (origin.State, error) {
	var owner *cluster.TopicStatus
	return s.read(ctx, topic, func(ring *ringbuf.Ring, waited time.Duration) bool {
		if after != "" && hasReached(ring, after) {
			return true
		}
		isDue := after == "" || waited > commitTimeout
		if owner == nil && isDue && s.hasFoundOwner(ctx, topic) {
			owner = s.askOwner(ctx, topic)
		}
		return owner != nil && hasCaughtUp(ring, owner)
	})
}

// hasFoundOwner reports whether a held log has its owner. While an idle topic awaits its repair, the
// relay that answers as the owner may have been replaced.
func (s *states) hasFoundOwner(ctx context.Context, topic string) bool {
	log, err := s.node.Inspect(ctx, sse.LogName(topic))
	return err == nil && log.Ring != nil
}

// askOwner returns a topic's status with OwnerHead, or nil if no owner has answered.
func (s *states) askOwner(ctx context.Context, topic string) *cluster.TopicStatus {
	status, _, _ := s.describe(ctx, sse.LogName(topic))
	if status.Role == "owner" {
		status.OwnerHead = status.Head
	}
	if status.OwnerHead == "" {
		return nil
	}
	return &status
}

// hasCaughtUp counts the owner's uncommitted entries, since its predecessor may have committed them.
func hasCaughtUp(ring *ringbuf.Ring, owner *cluster.TopicStatus) bool {
	head, _ := ringbuf.ParsePosition(owner.OwnerHead) // zero for an empty log
	return owner.Ended || ring.Head().Seq >= head.Seq+owner.Tail && (head.Seq == 0 || hasReached(ring, owner.OwnerHead))
}

// read returns a topic's state once its log is here and ready.
func (s *states) read(ctx context.Context, topic string, ready func(_ *ringbuf.Ring, waited time.Duration) bool) (origin.State, error) {
	hold := s.node.Hold(sse.LogName(topic))
	defer hold.Release() // the log stays here for topics.linger
	began := time.Now()
	var ring *ringbuf.Ring
	var isReady, isLate bool
	retryUntil(ctx, func() bool {
		ring = s.relay.Topics().CompleteLog(topic)
		waited := time.Since(began)
		isReady, isLate = ring != nil && ready(ring, waited), waited > logTimeout
		return isReady || isLate
	})
	switch {
	case isReady:
		return stateOf(ring), nil
	case isLate:
		return origin.State{}, errors.New("the topic's log has not come to this relay from its owner")
	}
	return origin.State{}, context.Cause(ctx)
}

// retryUntil calls isDone until it returns true, or ctx ends.
func retryUntil(ctx context.Context, isDone func() bool) {
	for pause := time.Millisecond; !isDone(); pause = min(2*pause, 50*time.Millisecond) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

func hasReached(ring *ringbuf.Ring, id string) bool {
	_, found := ring.Find(id)
	return found == ringbuf.Known || found == ringbuf.Evicted
}

func stateOf(ring *ringbuf.Ring) origin.State {
	decoder := sse.Decoder{MaxEvent: math.MaxInt32 / 2}
	decode := func(stored ringbuf.Event) (e sse.Event) {
		decoder.Feed(stored.Wire)
		decoder.Next(&e)
		return e.Clone()
	}
	state := origin.State{MaxKeys: ring.Limits().Keys}
	gap, gappedKeys := ring.OriginGaps()
	var current []sse.Event
	var at ringbuf.StateCursor
	for more := true; more; {
		var page []ringbuf.Event
		page, more = ring.State(&at, ring.Latest(), 1<<20)
		for _, stored := range page {
			e := decode(stored)
			if stored.At.Seq < gap || gappedKeys[e.Key] {
				state.Events = append(state.Events, e)
			} else {
				current = append(current, e)
			}
		}
	}
	state.Outdated = len(state.Events)
	state.Events = append(state.Events, current...)
	state.Partial = ring.Partial()
	state.Log = func(yield func(sse.Event) bool) {
		for c := ring.Oldest(); ; {
			if stored, _, ok := ring.Step(&c); !ok || !yield(decode(stored)) {
				return
			}
		}
	}
	return state
}

// AppendDoubtful is an optional method of origin.Store. One commit has the values and their gaps.
func (s store) AppendDoubtful(ctx context.Context, topic string, events []sse.Event, keys []string) (int, string, error) {
	return s.relay.Intake(func(ctx context.Context, topic string, entries []ringbuf.Entry, _ bool) (string, error) {
		for _, key := range keys {
			gap := ringbuf.Gap{Topic: topic, Reason: ringbuf.GapOrigin, Key: &key}
			entries = append(entries, ringbuf.Entry{Body: gap.Body(), Commit: time.Now()})
		}
		return s.commit(ctx, topic, entries, false)
	}).Append(ctx, topic, events)
}

// AppendGap is an optional method of origin.Store. The Intake checks the topic, and counts the gap.
func (s store) AppendGap(ctx context.Context, gap ringbuf.Gap, completes bool) error {
	return s.relay.Intake(func(ctx context.Context, topic string, entries []ringbuf.Entry, _ bool) (string, error) {
		entries[0].Body = gap.Body()
		if completes {
			entries[0].Body = ringbuf.MarkComplete(entries[0].Body, 0)
		}
		return s.commit(ctx, topic, entries, true)
	}).Gap(ctx, gap.Topic, gap.LastEventID, gap.OldestID)
}

// Restate implements origin.Store.
func (s store) Restate(ctx context.Context, topic string, events []sse.Event, r origin.Restatement) (int, string, error) {
	return s.relay.Intake(func(ctx context.Context, topic string, entries []ringbuf.Entry, gap bool) (string, error) {
		first, last := &entries[0], &entries[len(entries)-1]
		if r.Snapshot {
			first.Body = ringbuf.MarkSnapshot(first.Body)
		} else if len(entries) == len(events) { // none was refused
			last.Body = ringbuf.MarkComplete(last.Body, r.Keys)
		}
		return s.commit(ctx, topic, entries, gap)
	}).Append(ctx, topic, events)
}

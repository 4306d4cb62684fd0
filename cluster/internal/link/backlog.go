package link

import (
	"container/heap"
	"slices"
	"time"

	"freshet/cluster/agree"
)

// A backlog is a topic's older events, or the overdue events of a topic without keys. No state can stand
// in for them, so they may wait for minutes. If each had a live topic's share, a hundred of them would
// stop the live topics for that long. So all backlogs together have at most half of a crowded link. With
// less, new viewers who wait for older events would be refused beside a few busy boards.

const (
	// overdueAfter is below the lag at which the live topics beside a backlog would be marked.
	overdueAfter = 2 * time.Second
	// trendPeriod is the time over which a backlog's growth is judged.
	trendPeriod = 10 * time.Second
	// ownTurnPeriod lets it regain more than it has lost. It also bounds how long it holds up the boards
	// after a slow path has recovered.
	ownTurnPeriod = 3 * trendPeriod
)

// backlogQueues is a second level of fair queuing within topicQueues.
type backlogQueues struct {
	ready  byFinish
	weight int   // sum of those in ready
	clock  int64 // finish of their last frame
	turn   int64 // on the clock of topicQueues: when they send next
}

func (b *backlogQueues) push(q *topicQueue, cost int) {
	q.finish, q.isInBacklog = b.clock+int64(cost), true
	b.weight += q.weight()
	heap.Push(&b.ready, q)
}

func (b *backlogQueues) remove(q *topicQueue) {
	q.isInBacklog = false
	b.weight -= q.weight()
	heap.Remove(&b.ready, q.index)
}

// sharesTurn reports whether a queue's next frame waits among the backlogs. A message that needs the
// wire's one place for parts does not, since a state may wait for that place.
func (qs *topicQueues) sharesTurn(q *topicQueue) bool {
	needsParts := q == qs.parted || len(q.messages[0].text) > maxFrame
	return (q.isBackfill || q.yields) && !needsParts
}

// popNext removes the queue that sends the next frame. There must be one. If it is a backlog, the frame
// is to be charged to all backlogs at sharedWeight, which is never more than they would have one by one.
func (qs *topicQueues) popNext() (q *topicQueue, sharedWeight int) {
	b := &qs.backlogs
	isOthersTurn := len(qs.ready) > 0 && qs.ready[0].finish < b.turn
	if isOthersTurn || len(b.ready) == 0 {
		q = heap.Pop(&qs.ready).(*topicQueue)
		qs.clock = q.finish
		return q, 0
	}
	q = b.ready[0]
	sharedWeight = min(b.weight, liveWeight*max(1, len(qs.ready)))
	b.remove(q)
	b.clock, qs.clock = q.finish, max(qs.clock, b.turn)
	return q, sharedWeight
}

// A trend keeps a steady topic from staying late for good beside boards that need more than the whole
// link. A backlog that has grown while a board was overdue all the same has its own turn for a period.
type trend struct {
	until      time.Duration // the link's age at the end of the period; 0: none has begun
	bytes      int           // that waited at its beginning
	hasOwnTurn bool
}

func (qs *topicQueues) reviewTrend(q *topicQueue, now time.Duration, isBoardOverdue bool) {
	if now < q.trend.until {
		return
	}
	_, bytes := qs.droppableEvents(q)
	hasGrown := q.trend.until > 0 && bytes > q.trend.bytes
	q.trend = trend{until: now + trendPeriod, bytes: bytes, hasOwnTurn: hasGrown && isBoardOverdue}
	if q.trend.hasOwnTurn {
		q.trend.until = now + ownTurnPeriod
	}
}

// setBacklogs says which topics' events may yield to the live topics. They do not while a state, a
// standby's entries or an answer waits behind them.
func (l *Link) setBacklogs(mayYield map[string]bool, isBoardOverdue bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	isUrgent := func(m queuedMessage) bool { return m.priority != agree.PriorityEvents }
	for _, q := range l.queues.byLane {
		if mayYield[q.topic] {
			l.queues.reviewTrend(q, time.Duration(l.age()), isBoardOverdue)
		}
		q.yields = mayYield[q.topic] && !q.trend.hasOwnTurn && !slices.ContainsFunc(q.messages, isUrgent)
		if q.index >= 0 && q.isInBacklog != l.queues.sharesTurn(q) {
			l.queues.reschedule(q)
		}
	}
}

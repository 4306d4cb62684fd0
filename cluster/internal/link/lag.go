package link

import (
	"strings"
	"sync/atomic"
	"time"

	"freshet/cluster/agree"
	"freshet/ringbuf"
)

const (
	// leastQueueLag is for how long a topic's message may be queued without a report.
	leastQueueLag = PingEvery
	// slowLinkLag is the lag from which a link is watched closely.
	slowLinkLag = time.Second

	// An edge skips a topic's events if they have waited for skipAge and MaySkip agrees, or if more
	// than skipBytes wait on its link and the topic has at least an equal share of them.
	// skipBytes is the largest log.
	skipAge   = 8 * time.Second
	skipBytes = 256 << 20
)

// linkProof is the link's age at which the peer had written nothing that is still on its way. It needs
// no agreement of the clocks: the peer answers a ping after it was sent, and makes its own pings at
// least PingEvery apart. Only the link's reader writes it.
type linkProof struct{ atomic.Int64 }

func (p *linkProof) noteAnswer(age, roundTrip time.Duration) {
	p.Store(max(p.Load(), int64(age-max(roundTrip, 0))))
}

func (p *linkProof) notePing(age time.Duration) { p.Store(min(p.Load()+int64(PingEvery), int64(age))) }

// InputLag returns for how long a message that the peer has written may have been on its way.
func (l *Link) InputLag() time.Duration { return time.Duration(l.age() - l.proof.Load()) }

// Logs answers for the logs whose events wait on a link, as the methods of agree.Relay with the same
// names do. It is called without a lock.
type Logs interface {
	MaySkip(topic string, first uint64) bool
	MayYield(topic string, first uint64) bool
	Reread(topic string, first uint64, last ringbuf.Position) (agree.Entries, bool)
}

// ReviewQueues decides about what has waited too long on all of a relay's links. It returns the lags of the
// queues, by relay and topic, and whether anything is late on a link, in either direction.
func ReviewQueues(links []*Link, logs Logs) (queued map[string]map[string]time.Duration, isLate bool) {
	unskipped, sharing := map[*Link][]string{}, 0
	for _, l := range links {
		lags, topics := l.reviewQueues(logs)
		if len(topics) > 0 {
			sharing++
		}
		if len(lags) > 0 {
			if queued == nil {
				queued = map[string]map[string]time.Duration{}
			}
			queued[l.peer], unskipped[l] = lags, topics
		}
		isLate = isLate || len(lags) > 0 || l.InputLag() > slowLinkLag
	}
	for l, topics := range unskipped {
		l.fitToBudget(logs, topics, lateBudget/max(1, sharing))
	}
	return queued, isLate
}

// reviewQueues has overdue events skipped, or yield to the live topics. It returns the queues' lags, and
// the topics that were worth skipping, but whose events must arrive.
func (l *Link) reviewQueues(logs Logs) (lags map[string]time.Duration, unskipped []string) {
	lags, overdue := l.inspectQueues()
	mayYield, isBoardOverdue := map[string]bool{}, false
	for _, q := range overdue {
		switch {
		case !q.isWorthSkipping:
		case !logs.MaySkip(q.topic, q.first):
			unskipped = append(unskipped, q.topic)
		case l.skipFrom(q.topic, q.first):
			l.config.ReportSkip(q.topic)
		}
		mayYield[q.topic] = logs.MayYield(q.topic, q.first)
		if !mayYield[q.topic] && !isBoardOverdue {
			isBoardOverdue = logs.MaySkip(q.topic, q.first)
		}
	}
	l.setBacklogs(mayYield, isBoardOverdue)
	return lags, unskipped
}

// An overdueQueue has events of a topic that have waited for overdueAfter.
type overdueQueue struct {
	topic           string
	first           uint64 // sequence of the oldest
	isWorthSkipping bool
}

// inspectQueues returns the queues' lags by topic, and the overdue queues.
func (l *Link) inspectQueues() (lags map[string]time.Duration, overdue []overdueQueue) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queues.byLane)+len(l.skipping) == 0 {
		return nil, nil
	}
	lags = map[string]time.Duration{}
	now := time.Duration(l.age())
	for _, q := range l.queues.byLane {
		if lag := now - q.messages[0].queued; lag >= leastQueueLag && !q.isBackfill {
			lags[q.topic] = lag
		}
		oldest, bytes := l.queues.droppableEvents(q)
		isWorthSkipping := now-oldest.queued > skipAge && bytes > q.copied // else the next state would take longer than they do
		if bytes > 0 && now-oldest.queued > overdueAfter && isTopic(q.topic) {
			overdue = append(overdue, overdueQueue{q.topic, oldest.first, isWorthSkipping && l.canSkip(q.topic)})
		}
	}
	for topic := range l.skipping {
		lags[topic] = max(lags[topic], skipAge)
	}
	return lags, overdue
}

// skipFrom is skip, unless the event with that sequence has been sent meanwhile.
func (l *Link) skipFrom(topic string, first uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	q := l.queues.byLane[lane{topic: topic}]
	if q == nil {
		return false
	}
	oldest, _ := l.queues.droppableEvents(q)
	return oldest.first == first && l.skip(q)
}

// canSkip reports whether the peer can skip a log. The cluster's own logs are never skipped: they have no
// state that could stand in for their entries.
func (l *Link) canSkip(log string) bool {
	return isTopic(log) && l.config.Route.isToEdge() && l.wire.Features&agree.FeatureSkipping != 0
}

// exceedsBound reports whether a queue must be dropped to bound the link's memory. The caller holds mu.
func (l *Link) exceedsBound(q *topicQueue) bool {
	return l.queues.bytes > skipBytes && q.bytes >= l.queues.bytes/len(l.queues.byLane)
}

// skip drops a topic's events until the protocol has told the peer, and reports whether the peer can
// skip. If so, the caller must call ReportSkip once it has released mu.
func (l *Link) skip(q *topicQueue) bool {
	if !l.canSkip(q.topic) {
		return false
	}
	if l.skipping == nil {
		l.skipping = map[string]time.Duration{}
	}
	l.skipping[q.topic], q.copied = q.messages[0].queued, 0
	l.queues.drop(q.lane, agree.PriorityEvents)
	return true
}

// isTopic is the rule of cluster.IsTopic: the cluster's own logs are named KIND:NAME.
func isTopic(log string) bool { return !strings.Contains(log, ":") }

package link

import (
	"container/heap"
	"encoding/binary"
	"slices"
	"time"

	"freshet/cluster/agree"
)

// topicQueues holds the messages that must not hold up other topics: long ones, and on a link that may
// be slow, a follower's events. Later messages about a topic wait behind them, and so keep their order.
//
// The queues share the link by self-clocked fair queuing: the next frame is the one that would be
// complete first if all queues were served at the same rate. So a quiet topic's event is next, however
// many topics are busy. Backlogs share one turn (backlog.go).
//
// The wire has one message in parts at a time. Meanwhile others go whole, if they fit into a frame.
type topicQueues struct {
	byLane   map[lane]*topicQueue
	ready    byFinish
	backlogs backlogQueues
	parted   *topicQueue   // its first message is being sent in parts; nil: none is
	blocked  []*topicQueue // their first messages need parts too
	clock    int64         // finish of the last frame
	bytes    int           // not sent yet, and not released
}

// A lane names a queue. A topic's older events have their own, which gets less of the link.
type lane struct {
	topic      string
	isBackfill bool
}

// The shares of a link are in proportion to these weights.
const (
	liveWeight     = 8
	backfillWeight = 1
)

func (l lane) weight() int {
	if l.isBackfill {
		return backfillWeight
	}
	return liveWeight
}

type topicQueue struct {
	lane
	messages []queuedMessage
	bytes    int
	copied   int   // bytes with PriorityCopy since the queue was last empty or skipped
	finish   int64 // virtual time at which its next frame is complete
	index    int   // in its heap; -1: it is in none

	yields      bool // it had only overdue events at the last review; see Link.setBacklogs
	isInBacklog bool // its heap is that of the backlogs
	trend       trend
}

type queuedMessage struct {
	text     []byte // not sent yet
	priority agree.Priority
	queued   time.Duration // the link's age
	eventRange
	released int // bytes of the text that was released; 0: it is there. See reread.go
}

func (m queuedMessage) size() int { return len(m.text) + m.released }

// canSend reports whether a frame is ready.
func (qs *topicQueues) canSend() bool { return len(qs.ready)+len(qs.backlogs.ready) > 0 }

// has reports whether a message waits in a lane.
func (qs *topicQueues) has(l lane) bool { return qs.byLane[l] != nil }

// add queues a message. It keeps the text.
func (qs *topicQueues) add(l lane, m queuedMessage) *topicQueue {
	q := qs.byLane[l]
	if q == nil {
		if qs.byLane == nil {
			qs.byLane = map[lane]*topicQueue{}
		}
		q = &topicQueue{lane: l, index: -1}
		qs.byLane[l] = q
	}
	q.messages = append(q.messages, m)
	q.bytes += len(m.text)
	qs.bytes += len(m.text)
	if m.priority == agree.PriorityCopy {
		q.copied += len(m.text)
	}
	if len(q.messages) == 1 {
		qs.schedule(q)
	}
	return q
}

// schedule gives a queue that is neither ready nor blocked its next turn, or removes it if it is empty.
func (qs *topicQueues) schedule(q *topicQueue) {
	if len(q.messages) == 0 {
		delete(qs.byLane, q.lane)
		return
	}
	if q.messages[0].released > 0 { // Link.refill schedules it
		return
	}
	cost := min(len(q.messages[0].text), maxFrame)
	if q == qs.parted {
		cost = min(cost, fairPart)
	}
	cost *= liveWeight / q.weight()
	if qs.sharesTurn(q) {
		qs.backlogs.push(q, cost)
		return
	}
	q.finish = qs.clock + int64(cost)
	heap.Push(&qs.ready, q)
}

// appendFrames appends the next frames, until they have about part bytes. A message is cut into parts of
// that size. inParts is the topic of such a message, if a part was appended.
func (qs *topicQueues) appendFrames(frames []byte, part int) (_ []byte, inParts string) {
	for end := len(frames) + part; len(frames) < end && qs.canSend(); {
		q, sharedWeight := qs.popNext()
		m := &q.messages[0]
		n, marks := len(m.text), uint32(0)
		switch {
		case q == qs.parted && n <= part:
			marks = partMark | lastMark
		case q == qs.parted, qs.parted == nil && n > part:
			n, marks, qs.parted = part, partMark, q
		case n > maxFrame:
			qs.blocked = append(qs.blocked, q)
			continue
		}
		frames = append(binary.BigEndian.AppendUint32(frames, uint32(n)|marks), m.text[:n]...)
		m.text = m.text[n:]
		q.bytes -= n
		qs.bytes -= n
		if sharedWeight > 0 {
			qs.backlogs.turn = qs.clock + int64(n*liveWeight/sharedWeight)
		}
		if marks != 0 {
			inParts = q.topic
		}
		if len(m.text) == 0 {
			q.messages[0] = queuedMessage{}
			q.messages = q.messages[1:]
		}
		if marks&lastMark != 0 {
			qs.parted = nil
			qs.unblock()
		}
		qs.schedule(q)
	}
	if len(qs.byLane) == 0 {
		*qs = topicQueues{}
	}
	return frames, inParts
}

// unblock lets the queue that has waited longest try again, if no message is in parts.
func (qs *topicQueues) unblock() {
	if qs.parted == nil && len(qs.blocked) > 0 {
		next := qs.blocked[0]
		qs.blocked = qs.blocked[1:]
		qs.schedule(next)
	}
}

// drop removes a lane's messages of one priority, except one that was begun.
func (qs *topicQueues) drop(l lane, priority agree.Priority) {
	q := qs.byLane[l]
	if q == nil {
		return
	}
	keepsFirst := q == qs.parted || q.messages[0].priority != priority
	kept := q.messages[:0]
	for i, m := range q.messages {
		if m.priority != priority || i == 0 && keepsFirst {
			kept = append(kept, m)
		} else {
			q.bytes -= len(m.text)
			qs.bytes -= len(m.text)
		}
	}
	clear(q.messages[len(kept):])
	q.messages = kept
	if !keepsFirst {
		qs.reschedule(q)
	}
}

// reschedule is schedule for a queue that may be ready or blocked.
func (qs *topicQueues) reschedule(q *topicQueue) {
	switch {
	case q.isInBacklog:
		qs.backlogs.remove(q)
	case q.index >= 0:
		heap.Remove(&qs.ready, q.index)
	}
	qs.blocked = slices.DeleteFunc(qs.blocked, func(other *topicQueue) bool { return other == q })
	qs.schedule(q)
	qs.unblock() // it may have been this queue's turn
}

// droppableEvents returns the oldest message with events that drop would remove, and the bytes of all.
func (qs *topicQueues) droppableEvents(q *topicQueue) (oldest queuedMessage, bytes int) {
	for i, m := range slices.Backward(q.messages) {
		if m.priority == agree.PriorityEvents && (i > 0 || q != qs.parted) {
			oldest, bytes = m, bytes+m.size()
		}
	}
	return oldest, bytes
}

// byFinish is a heap.
type byFinish []*topicQueue

func (h byFinish) Len() int { return len(h) }

func (h byFinish) Less(i, j int) bool {
	if h[i].finish != h[j].finish {
		return h[i].finish < h[j].finish
	}
	return h[i].messages[0].queued < h[j].messages[0].queued
}

func (h byFinish) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *byFinish) Push(x any) {
	q := x.(*topicQueue)
	q.index = len(*h)
	*h = append(*h, q)
}

func (h *byFinish) Pop() any {
	last := len(*h) - 1
	q := (*h)[last]
	(*h)[last], q.index = nil, -1
	*h = (*h)[:last]
	return q
}

// progress limits how often the parts of a long message are reported.
type progress struct {
	topic    string
	reported time.Time
}

func (p *progress) report(topic string, to func(topic string)) {
	if now := time.Now(); to != nil && topic != "" && (topic != p.topic || now.Sub(p.reported) >= MaxSilence/4) {
		p.topic, p.reported = topic, now
		to(topic)
	}
}

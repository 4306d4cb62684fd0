package link

import (
	"cmp"
	"slices"
	"time"

	"freshet/cluster/agree"
	"freshet/ringbuf"
)

// Events that are too late but must not be skipped are still in the log. So beyond a budget, a link to an
// edge releases its copy of them, and rereads them shortly before their turn. A released message keeps
// its place and its time in the queue: the order, the reported lag and the rule for skipping do not change.

// lateBudget is how many bytes of such events all links together keep for the time until the next review.
// Messages are not divided, so the bound is twice that, and two messages for each link.
const lateBudget = 16 << 20

// An eventRange is the events of a message to a follower.
type eventRange struct {
	first uint64           // without events, the sequence of the next one; 0: the message has no PriorityEvents
	last  ringbuf.Position // zero: the message has more than the log can tell again
}

func eventRangeOf(m agree.Message) eventRange {
	events, ok := m.(agree.Entries)
	switch {
	case !ok:
		return eventRange{}
	case len(events.Entries) == 0:
		return eventRange{first: events.Visible + 1}
	}
	first, last := events.Entries[0].Seq, events.Entries[len(events.Entries)-1].Position
	if len(events.Notes) > 0 || events.Ended != 0 || events.Visible != last.Seq {
		return eventRange{first: first}
	}
	return eventRange{first, last}
}

// fitToBudget keeps the text of only the next messages of the late topics, and of all messages of the others.
func (l *Link) fitToBudget(logs Logs, late []string, budget int) {
	for topic, ranges := range l.releaseBeyond(late, budget) {
		texts := map[eventRange][]byte{}
		for _, events := range ranges {
			texts[events] = nil
			if m, ok := logs.Reread(topic, events.first, events.last); ok {
				texts[events] = agree.AppendMessageFor(nil, m, l.wire.Protocol)
			}
		}
		l.refill(topic, texts)
		l.WakeWriter()
	}
}

// releaseBeyond divides the budget among the late topics, and returns the messages to reread, by topic.
func (l *Link) releaseBeyond(late []string, budget int) map[string][]eventRange {
	l.mu.Lock()
	defer l.mu.Unlock()
	shares := l.queues.divide(late, budget)
	missing := map[string][]eventRange{}
	for _, q := range l.queues.byLane {
		next := q.messages
		if share, isLate := shares[q]; isLate {
			next = l.queues.release(q, share)
		}
		for _, m := range next {
			if m.released > 0 {
				missing[q.topic] = append(missing[q.topic], m.eventRange)
			}
		}
	}
	return missing
}

// divide returns equal shares. While the budget lasts, the oldest queues get enough for one message.
func (qs *topicQueues) divide(topics []string, budget int) map[*topicQueue]int {
	var queues []*topicQueue
	for _, topic := range topics {
		if q := qs.byLane[lane{topic: topic}]; q != nil {
			queues = append(queues, q)
		}
	}
	slices.SortFunc(queues, func(a, b *topicQueue) int {
		return cmp.Or(cmp.Compare(a.messages[0].queued, b.messages[0].queued), cmp.Compare(a.topic, b.topic))
	})
	shares, spare := map[*topicQueue]int{}, budget
	for _, q := range queues {
		shares[q] = budget / len(queues)
		if size := q.messages[0].size(); size > shares[q] && spare > 0 {
			shares[q] = size
			spare -= size
		}
	}
	return shares
}

// release frees the texts after a queue's first bytes, and returns the messages before them. It joins small
// neighbors, whose places in the queue would take as much memory as their texts.
func (qs *topicQueues) release(q *topicQueue, bytes int) (next []queuedMessage) {
	n := 0
	for ; n < len(q.messages) && q.messages[n].size() <= bytes; n++ {
		bytes -= q.messages[n].size()
	}
	if q == qs.parted {
		n = max(n, 1)
	}
	kept := q.messages[:n]
	for _, m := range q.messages[n:] {
		if m.last.Seq > 0 {
			q.bytes -= len(m.text)
			qs.bytes -= len(m.text)
			m.text, m.released = nil, m.size()
		}
		if last := len(kept) - 1; last >= n && kept[last].canJoin(m) {
			kept[last].last = m.last
			kept[last].released += m.released
		} else {
			kept = append(kept, m)
		}
	}
	clear(q.messages[len(kept):])
	q.messages = kept
	if n == 0 && kept[0].released > 0 {
		qs.reschedule(q)
	}
	return kept[:n]
}

func (m queuedMessage) canJoin(next queuedMessage) bool {
	areReleased := m.released > 0 && next.released > 0
	return areReleased && next.first == m.last.Seq+1 && m.released+next.released <= fairPart
}

// refill gives released messages their texts back. A nil text says that the log no longer has the events.
func (l *Link) refill(topic string, texts map[eventRange][]byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	q := l.queues.byLane[lane{topic: topic}]
	if q == nil {
		return
	}
	for i := range q.messages {
		m := &q.messages[i]
		text, wasRead := texts[m.eventRange]
		if !wasRead || m.released == 0 {
			continue
		}
		if text == nil {
			l.resetFollower(q.lane, q.messages[0].queued)
			return
		}
		m.text, m.released = text, 0
		q.bytes += len(text)
		l.queues.bytes += len(text)
		if i == 0 {
			l.queues.schedule(q)
		}
	}
}

// resetFollower replaces a topic's events by a Reset that is as late. The peer then asks again with what it
// has, and so gets all that the log retains. The caller holds mu.
func (l *Link) resetFollower(own lane, queued time.Duration) {
	l.queues.drop(own, agree.PriorityEvents)
	text := agree.AppendMessageFor(nil, agree.Reset{Topic: agree.Topic(own.topic)}, l.wire.Protocol)
	l.queues.add(own, queuedMessage{text: text, priority: agree.PriorityProtocol, queued: queued})
}

package agree

import "time"

// recentFor is how long before the loss of a relay an event counts as recent.
const recentFor = time.Minute

// queueName says in which of the queues a topic waits.
type queueName uint8

const (
	noQueue queueName = iota
	watchedQueue
	recentQueue
	idleQueue
)

// queueFor returns where a topic waits. Events since a relay was lost may be a branch, whose merge the
// others expect within seconds (resume.go). Those from just before may be due to a view at the next owner.
func (r *Relay) queueFor(t *topic) queueName {
	lost := r.majority.shrunkAt
	switch {
	case t.watched() || r.isInUse(t):
		return watchedQueue
	case !lost.IsZero() && t.log.hasEventAfter(lost.Add(-recentFor)):
		return recentQueue
	}
	return idleQueue
}

// enqueue lets a topic wait in a queue, unless it does in that or in a better one.
func (ts *turns) enqueue(t *topic, name queueName) {
	if t.waitsIn != noQueue && t.waitsIn <= name {
		return
	}
	if t.waitsIn == noQueue {
		ts.waiting++
	}
	t.waitsIn = name
	ts.queues[name-1] = append(ts.queues[name-1], t)
}

func (ts *turns) leaveQueue(t *topic) {
	if t.waitsIn == noQueue {
		return
	}
	t.waitsIn = noQueue
	ts.waiting--
	if ts.waiting == 0 {
		clear(ts.queues[:])
	}
}

// next takes the first topic that waits out of its queue. There must be one.
func (ts *turns) next() *topic {
	for {
		name := watchedQueue
		for len(ts.queues[name-1]) == 0 {
			name++
		}
		q := ts.queues[name-1]
		t := q[0]
		q[0], ts.queues[name-1] = nil, q[1:]
		if t.waitsIn == name {
			ts.leaveQueue(t)
			return t
		}
	}
}

package agree

import "slices"

// How the checker decides whether a relay has a copy of an event.

// knownAt returns where an event stands according to a log, in it or in another one.
func (l *Log) knownAt(e Entry) (at Position, known bool) {
	if e.Feed.Name != "" {
		return l.findItem(&e)
	}
	at, x := l.findPublication(&e.Key, e.Number)
	return at, x != nil
}

// dismissed says that a relay will soon hear that it is no longer the standby, or may hear it when it wakes. Then it drops what its owner
// had not committed.
func (n *node) dismissed(topic string, by *node) bool {
	t, own := n.topicOf(topic), by.topicOf(topic)
	if t == nil || t.role != standby {
		return false
	}
	return n.paused || t.standby.owner == by.name && own != nil && own.own != nil && t.standby.epoch != own.own.epoch
}

// mayRepeat says that a relay owns the topic and has not committed an event of a publisher who counts. If another owner takes its place, it
// publishes the event again. That counts as a repetition if the publisher has gone on at the other owner.
func (n *node) mayRepeat(topic string, e Entry) bool {
	t := n.topicOf(topic)
	if t == nil || t.own == nil || e.Number == 0 || !e.Key.chosen() {
		return false
	}
	at, known := t.target().knownAt(e)
	return known && at.Seq > t.target().visible
}

// onlyPlansExpiry says that another owner has derived the same expiry by itself, and not committed it. That
// is no copy: if it steps down and the key is then updated, the key must not expire.
func (n *node) onlyPlansExpiry(topic string, e Entry) bool {
	t := n.topicOf(topic)
	if t == nil || t.own == nil || !e.isExpiry() {
		return false
	}
	l := t.target()
	at, known := l.knownAt(e)
	_, hasCopy := l.find(e.Position)
	return known && at.Seq > l.visible && !hasCopy
}

// publishes says that a relay is about to publish an event, perhaps again.
func (n *node) publishes(topic string, e Entry) bool {
	t := n.topicOf(topic)
	return t != nil && slices.ContainsFunc(t.outbox.queue, func(s submission) bool {
		return slices.ContainsFunc(s.entries, func(o Entry) bool { return eventName(o) == eventName(e) })
	})
}

// holds says that a relay has an event, or had it until its ring evicted it.
func (n *node) holds(topic string, e Entry) bool {
	if n.r == nil {
		return false
	}
	t := n.r.topics[topic]
	if t == nil {
		return false
	}
	for _, l := range []*Log{t.log, t.staged} {
		if l == nil {
			continue
		}
		if l.keeps(e.Position) {
			return true
		}
		if at, ok := l.knownAt(e); ok && at.Seq <= l.head() {
			return true
		}
	}
	return slices.ContainsFunc(t.unmerged, func(o Entry) bool { return eventName(o) == eventName(e) })
}

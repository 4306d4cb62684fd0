package agree

import (
	"slices"
	"time"
)

// final checks what is promised, once there are no more faults and all is quiet.
func (c *checker) final() {
	c.feed()
	for _, topic := range c.w.plan.topics {
		c.finalTopic(topic)
	}
	if !c.w.plan.roll {
		return
	}
	if c.gaps+c.losses+len(c.repeats)+c.refusals[Timeout] > 0 {
		c.fail("a rolling restart was noticed: %d gaps, %d lost, repeats %v, %d publishes timed out", c.gaps, c.losses, c.repeats, c.refusals[Timeout])
	}
	trip := time.Duration(0)
	for _, n := range c.w.nodes {
		for _, e := range n.links {
			trip = max(trip, e.delay)
		}
	}
	for _, s := range c.w.subs {
		if s.away > time.Second+4*trip { // a relay that has just started asks one that asks another
			c.fail("%s came back and waited for %v in a rolling restart", s.name, s.away)
		}
	}
}

func (c *checker) finalTopic(topic string) {
	w := c.w
	for _, n := range w.nodes {
		if t := n.topicOf(topic); t != nil && w.trace != nil {
			w.logf("%s %v: up %+v owner %s/%d awaitOwner %v children %v waiting %v unmerged %d promise %+v own %+v standby %+v", n.name, t.role, t.up, t.knownOwner, t.knownEpoch, t.awaitOwner, t.children, t.waiting, len(t.unmerged), t.promise, t.own, t.standby)
		}
	}
	var own *node
	for _, n := range w.nodes {
		if !n.alive {
			continue
		}
		if t := n.r.topics[topic]; t != nil && (t.role == owner || t.role == sealed) {
			if own != nil {
				c.fail("two owners of %s at the end: %s and %s", topic, own.name, n.name)
				return
			}
			own = n
		}
	}
	c.tree(topic, own)
	if own == nil {
		if len(sub(c.first, topic)) > len(sub(c.timesLost, topic)) {
			c.fail("nobody owns %s at the end", topic)
		}
		return
	}
	c.endKept(topic)
	t := own.r.topics[topic]
	l := c.withWholeLineage(t.target())
	if order := Order(topic, own.r.members(true)); len(order) > 0 && order[0].Name != own.name {
		c.fail("%s owns %s at the end, and %s should", own.name, topic, order[0].Name)
	} else if len(order) > 1 && !t.needsNoStandby() {
		away := max(1, slices.IndexFunc(order, func(m Member) bool { return m.Region != own.member.Region }))
		if t.own.standby != order[away].Name {
			c.fail("%s is the standby of %s at the end, and %s should be", t.own.standby, topic, order[away].Name)
		}
	}
	if t.staged != nil || l.visible != l.head() {
		c.fail("%s of %s is not settled at the end: staged %v, visible %d of %d", topic, own.name, t.staged != nil, l.visible, l.head())
	}
	if !t.own.alone && !t.needsNoStandby() && (!t.own.synced || len(t.own.flight) > 0 && own.r.now.Sub(t.own.flight[0].at) > time.Second/2) {
		c.fail("%s of %s has no standby at the end", topic, own.name)
	}
	c.finalState(topic, own)
	places := sub(c.places, topic)
	at, hasGap := map[string]uint64{}, false
	for seq := uint64(1); seq <= l.head(); seq++ {
		key, known := places[l.position(seq)]
		if !known {
			if seq > l.base || l.spans[0].First <= seq && !w.plan.small {
				c.fail("%v of %s was never shown", l.position(seq), topic)
			}
			hasGap = true // it was evicted unseen, so every subscriber got one
			continue
		}
		if other, twice := at[key]; twice && sub(c.timesLost, topic)[key] == 0 && !sub(c.strayRepeats, topic)[key] && !c.mergedTooLate(topic, key, l.position(other)) {
			c.fail("%s stands twice in %s: %v and %v", key, topic, l.position(other), l.position(seq))
		}
		at[key] = seq
		hasGap = hasGap || c.entries[topic][l.position(seq)].Kind == Gap
	}
	for key := range sub(c.first, topic) {
		if _, here := at[key]; !here && sub(c.timesLost, topic)[key] == 0 && !(hasGap && c.forgotten(topic, key)) {
			c.fail("%s was shown of %s (acknowledged: %v), was not killed with all who held it, and is gone without a gap", key, topic, sub(c.acked, topic)[key])
		}
	}
	for key := range sub(c.acked, topic) {
		if _, shown := sub(c.first, topic)[key]; !shown && !c.forgotten(topic, key) {
			c.fail("%s of %s was acknowledged and never shown", key, topic)
		}
	}
	for _, e := range l.after(l.base, l.head()) {
		for _, p := range e.Former {
			c.noteFormer(topic, e.Position, p)
		}
	}
	c.checkCausality(topic, l)
	for _, s := range w.subs {
		if s.topic == topic {
			c.transcript(s, l)
		}
	}
	c.finalValues(topic, l)
}

// tree checks that all followers of a topic get it from the owner, over two others at most.
func (c *checker) tree(topic string, own *node) {
	crossing := map[string][]string{}
	defer func() {
		for region, over := range crossing {
			if len(over) > 1 {
				c.fail("%v of %s all follow %s from other regions", over, region, topic)
			}
		}
	}()
	for _, n := range c.w.nodes {
		t := n.topicOf(topic)
		if t == nil || t.role != follower || !t.up.begun || !t.up.leaving.IsZero() {
			continue
		}
		if up := c.w.byName(t.up.parent); up != nil && up.member.Region != n.member.Region {
			crossing[n.member.Region] = append(crossing[n.member.Region], n.name)
		}
		hops, at := 0, n
		for at != own && hops <= len(c.w.nodes) {
			up := c.w.byName(at.r.topics[topic].up.parent)
			if up == nil || up.topicOf(topic) == nil {
				c.fail("%s follows %s, whose parent is %v", n.name, topic, at.r.topics[topic].up.parent)
				return
			}
			child := up.r.topics[topic].children[at.name]
			if at.r.topics[topic].role == standby {
				break
			}
			if child == nil {
				c.fail("%s thinks that it follows %s from %s, which does not know", at.name, topic, up.name)
				return
			}
			c.links[at.member.Region != up.member.Region]++
			hops, at = hops+1, up
			if x := at.r.topics[topic]; x.role == standby {
				break
			}
		}
		if hops > 3 {
			c.fail("%s follows %s over %d relays", n.name, topic, hops)
		}
	}
}

// forgotten says that a small ring had to evict an event: a relay has seen that, or a log remembers the event and was past it before it
// was shown there.
func (c *checker) forgotten(topic, key string) bool {
	if c.w.plan.limits.Events == 0 {
		return false
	}
	if c.evictedUnseen[topic][key] {
		return true
	}
	for p := range sub(c.evicted, topic) {
		if sub(c.places, topic)[p] == key {
			return true
		}
	}
	e, known := sub(c.event, topic)[key]
	if !known {
		e = published(key)
	}
	return slices.ContainsFunc(c.w.nodes, func(n *node) bool {
		t := n.topicOf(topic)
		if t == nil {
			return false
		}
		at, known := t.target().knownAt(e)
		return known && at.Seq <= t.target().base
	})
}

// transcript compares what a subscriber got since its last gap with the owner's log: everything,
// in order, and once unless one of the excuses applies.
func (c *checker) transcript(s *subscriber, l *Log) {
	if s.state != reading {
		c.fail("%s of %s is not attached at the end: state %d at %v", s.name, s.topic, s.state, s.node)
		return
	}
	c.checkOrder(s)
	seen := map[string]int{}
	first, last := map[uint64]uint64{}, map[uint64]uint64{}
	canon := uint64(0)
	for i := s.gap; i < len(s.seen); i++ {
		if s.between(s.gap-1, i, cameByOriginID) && s.between(i-1, i, rerouted) { // from here on the order may begin further back
			canon = 0
			clear(last)
		}
		e := s.seen[i]
		j, twice := seen[eventName(e)]
		seen[eventName(e)] = i
		if madeByMerge(e) && e.Kind == Event && !e.isExpiry() {
			c.repeats[restatedValue]++
		}
		if twice {
			if !(repeat{c, s, j, i}).excused() {
				c.fail("%s saw %s of %s twice: %v as number %d and %v as %d", s.name, eventName(e), s.topic, s.seen[j].Position, j, e.Position, i)
			}
			continue
		}
		if _, known := first[e.Epoch]; !known {
			first[e.Epoch] = e.Seq
		}
		if e.Seq < first[e.Epoch] && c.w.plan.small && s.between(s.gap, i, rerouted) { // the gap left it out, and now it comes among repeats
			c.repeats[evictedEarly]++
			continue
		}
		if last[e.Epoch] >= e.Seq {
			c.fail("%s saw %v of %s after %d of that epoch", s.name, e.Position, s.topic, last[e.Epoch])
		}
		last[e.Epoch] = e.Seq
		if l.has(e.Position) {
			if e.Seq < canon {
				c.fail("%s saw %v of %s after %v", s.name, e.Position, s.topic, l.position(canon))
			}
			canon = e.Seq
		}
	}
	at, pieces, found := l.router().locate(s.start)
	if found != Known && s.gap < len(s.seen) {
		next := s.seen[s.gap]
		if sub(c.timesLost, s.topic)[eventName(next)] > 0 || sub(c.evicted, s.topic)[next.Position] {
			return // all relays that held this log were killed, or had nothing left of the branch that they could have brought
		}
	}
	if found != Known {
		c.fail("%s began at %v of %s, which nobody knows any more", s.name, s.start, s.topic)
		return
	}
	for seq := at + 1; seq <= l.head(); seq++ {
		e := sub(c.entries, s.topic)[l.position(seq)]
		if _, here := seen[eventName(e)]; here || slices.ContainsFunc(e.Former, func(p Position) bool {
			return slices.ContainsFunc(pieces, func(q lostRun) bool { return q.epoch == p.Epoch && q.from <= p.Seq && p.Seq <= q.to })
		}) {
			continue
		}
		if e.Kind == Gap && slices.ContainsFunc(s.seen, func(o Entry) bool { return slices.Contains(e.Former, o.Position) }) {
			continue // it stands in for events that the client has seen
		}
		told := func(x transition) bool {
			return slices.ContainsFunc(s.seen[x.at:], func(e Entry) bool { return e.Kind == Gap })
		}
		if c.skippedByID(s, e, told) {
			c.losses++
			s.skipped = append(s.skipped, e)
			continue
		}
		if c.skippedByID(s, e, func(x transition) bool { return c.reusedAfterCrash(s.topic, x.id, l) }) {
			c.repeats[undetectable]++
			s.skipped = append(s.skipped, e)
			continue
		}
		c.fail("%s never saw %s (%v, formerly %v) of %s; it began at %v and stands at %v on %s", s.name, eventName(e), e.Position, e.Former, s.topic, s.start, s.place, s.node.name)
		return
	}
}

// mergedTooLate says that both sides of a partition pulled an event of the feed, and that the ring was too small to remember one until
// the other was merged.
func (c *checker) mergedTooLate(topic, key string, at Position) bool {
	return sub(c.event, topic)[key].Feed.Name != "" && sub(c.evicted, topic)[at]
}

// ambiguousID says that a client came with an origin's id that does not say where it saw the event: both sides of a partition committed
// the event separately, or the client saw it after it was merged from a lost branch.
func (c *checker) ambiguousID(s *subscriber, x transition) bool {
	if x.twofold || len(sub(c.formerAtFirst, s.topic)[s.seen[x.at-1].Position]) > 0 {
		return true
	}
	at := sub(c.byOriginID, s.topic)[x.id]
	for i, p := range at {
		for _, q := range at[i+1:] {
			if c.committedApart(s.topic, p, q) {
				return true
			}
		}
	}
	return false
}

// skippedByID says that a client did not get an event because it came with an origin's id: both sides of a partition had committed the
// event with that id, and this one stood before it. Nothing says from which side the client came.
func (c *checker) skippedByID(s *subscriber, e Entry, counts func(transition) bool) bool {
	return slices.ContainsFunc(s.transitions, func(x transition) bool {
		if x.kind != cameByOriginID || x.at < s.gap || !counts(x) {
			return false
		}
		twofold, highest := false, uint64(0)
		var first Position
		for _, p := range sub(c.byOriginID, s.topic)[x.id] {
			twofold = twofold || highest > 0 && c.committedApart(s.topic, p, first)
			first, highest = p, max(highest, p.Seq)
		}
		before := func(p Position) bool { return p.Seq <= highest }
		return twofold && (before(e.Position) || slices.ContainsFunc(e.Former, before))
	})
}

// committedApart says that an event was committed at two positions separately, neither of which is a merge of the other.
func (c *checker) committedApart(topic string, a, b Position) bool {
	born := sub(c.formerAtFirst, topic)
	return a != b && !slices.Contains(born[a], b) && !slices.Contains(born[b], a)
}

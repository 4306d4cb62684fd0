package agree

import (
	"bytes"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"time"
)

// checker watches every message, every decision, and what every subscriber gets.
type checker struct {
	precedes map[Span]Span // see noteLineages

	w             *world
	failure       string
	places        map[string]map[Position]string // topic -> position -> event: only one relay appends in an epoch
	first         map[string]map[string][]*node  // topic -> event -> who held it when it was first shown
	event         map[string]map[string]Entry    // topic -> event, as it was then
	lives         map[string]map[string][]int
	writes        map[string]map[string]write    // topic -> event
	expiries      map[string]map[string][]string // topic -> value -> the events that expired it
	acked         map[string]map[string]bool
	timesLost     map[string]map[string]int          // how often all relays that held it were killed
	entries       map[string]map[Position]Entry      // as first shown
	formerAtFirst map[string]map[Position][]Position // Former when it was first shown
	evicted       map[string]map[Position]bool
	evictedUnseen map[string]map[string]bool       // topic -> event; see noteEvictedUnseen
	diedWithRelay map[string]map[Position]bool     // no other running relay knew the position
	strayRepeats  map[string]map[string]bool       // see noteStrayRepeat
	byOriginID    map[string]map[string][]Position // topic -> origin id -> where it was first shown
	promises      map[string]map[uint64]bool       // relay/life/topic -> the epochs that it has promised
	passedOn      map[string]map[uint64]bool       // likewise -> those that count for the next owner, with earlier ones of the same relay
	claims        map[string]uint64
	ackLife       map[string]int // topic/epoch/standby -> the standby's life when it last acknowledged
	notices       map[string]int
	repeats       map[string]int // why a client saw an event twice
	refusals      map[Outcome]int
	links         map[bool]int // at the end; true: between regions
	gaps          int
	died          time.Duration // when a relay was last killed
	losses        int           // see skippedByID
	replaced      int
	lostWithGap   int // see gapKilled
	acks          int
	since         map[string]map[string]firstPublish // topic -> event -> see publishing
	owners        map[string]string                  // topic -> the owner that must not lose it now
	forked        bool                               // a relay went on alone in a trial
	taken         map[string]map[string]acceptance   // topic -> event -> which relay accepted it
	interval      time.Duration                      // the current tenth of a second
	sentCounts    map[sending]int                    // how often it was sent in the interval
}

// sending is what messages have in common that repeat one another.
type sending struct {
	kind            reflect.Type
	topic, from, to string
}

func newChecker(w *world) *checker {
	return &checker{
		died: -time.Minute, diedWithRelay: map[string]map[Position]bool{}, writes: map[string]map[string]write{}, expiries: map[string]map[string][]string{},
		evictedUnseen: map[string]map[string]bool{},

		links: map[bool]int{}, strayRepeats: map[string]map[string]bool{}, byOriginID: map[string]map[string][]Position{}, event: map[string]map[string]Entry{},
		since: map[string]map[string]firstPublish{}, taken: map[string]map[string]acceptance{}, w: w, places: map[string]map[Position]string{}, first: map[string]map[string][]*node{},
		lives: map[string]map[string][]int{},
		acked: map[string]map[string]bool{}, timesLost: map[string]map[string]int{}, entries: map[string]map[Position]Entry{}, formerAtFirst: map[string]map[Position][]Position{}, evicted: map[string]map[Position]bool{}, promises: map[string]map[uint64]bool{}, passedOn: map[string]map[uint64]bool{},
		claims: map[string]uint64{}, ackLife: map[string]int{}, notices: map[string]int{}, repeats: map[string]int{}, refusals: map[Outcome]int{},
	}
}

func (c *checker) fail(format string, args ...any) {
	if c.failure == "" {
		c.failure = fmt.Sprintf("at %v: ", c.w.now) + fmt.Sprintf(format, args...)
	}
}

func sub[K comparable, V any](m map[string]map[K]V, topic string) map[K]V {
	if m[topic] == nil {
		m[topic] = map[K]V{}
	}
	return m[topic]
}

// sent checks I3: a relay that has promised an epoch accepts no owner whose epoch is not based on it.
func (c *checker) sent(n *node, m Envelope) {
	to := c.w.byName(m.To)
	if p, ok := m.Message.(Pass); ok {
		to = c.w.byName(p.To)
		if m.Message, _ = ParseMessage(p.Body, 0); p.From != n.name || m.Message == (Hello{}) {
			return
		}
		m.To = p.To + " by " + m.To
	}
	if c.w.trace != nil {
		switch x := m.Message.(type) {
		case Offer:
			c.w.logf("  %s -> %s %s offer %d: %d entries from %v", n.name, m.To, x.Topic, x.Serial, len(x.Entries), x.Entries[0].Position)
		case Adopted:
			c.w.logf("  %s -> %s %s adopted %d %v", n.name, m.To, x.Topic, x.Serial, x.Places)
		case Begin:
			c.w.logf("  %s -> %s %s begin common %d base %d %v goal %d", n.name, m.To, x.Topic, x.Copy.Common, x.Copy.Base, x.Copy.Lineage, x.Goal)
		case Follow:
			c.w.logf("  %s -> %s %s follow %v %d direct %v", n.name, m.To, x.Topic, x.Lineage, x.Head, x.Direct)
		case Entries, Ack, Publish, Published, Where:
		case Append:
			if x.First {
				c.w.logf("  %s -> %s %s append first common %d base %d", n.name, m.To, x.Topic, x.Copy.Common, x.Copy.Base)
			}
		default:
			c.w.logf("  %s -> %s %T%+v", n.name, m.To, x, x)
		}
	}
	c.repeated(n, m)
	id := n.lifeOf(m.Message)
	switch m := m.Message.(type) {
	case Refuse: // the receiver steps down, or gives up
		if m.Owner != "" {
			maps.DeleteFunc(c.promises[id], func(p uint64, _ bool) bool { return sameRelay(p, m.Epoch) })
		}
	case Append:
		c.noteWrites(m.About(), m.Copy.Entries)
	case Offer:
		c.noteWrites(m.About(), m.Entries)
	case Enlist:
		c.claims[fmt.Sprint(m.About(), "/", m.Epoch)] = m.Base
	case Have:
		if m.Owner == "" {
			maps.DeleteFunc(c.promises[id], func(p uint64, _ bool) bool { return sameRelay(p, m.Epoch) }) // it has given those up
			sub(c.promises, id)[m.Epoch] = true
		}
	case Dismiss:
		if m.Owner != n.name {
			sub(c.passedOn, to.lifeOf(m))[m.Epoch] = true
		}
	case Waive:
		delete(c.promises[to.lifeOf(m)], m.Epoch)
	case Enlisted:
		base := c.claims[fmt.Sprint(m.About(), "/", m.Epoch)]
		for p := range c.promises[id] {
			passedOn := false
			for e := range c.passedOn[id] {
				passedOn = passedOn || sameRelay(p, e) && p <= e
			}
			if p > base && !sameRelay(p, m.Epoch) && !passedOn {
				c.fail("I3: %s promised %x of %s and enlists for %x from %x", n.name, p, m.About(), m.Epoch, base)
			}
		}
		c.promises[id] = map[uint64]bool{m.Epoch: true}
	case Ack:
		c.ackLife[fmt.Sprint(m.About(), "/", m.Epoch, "/", n.name)] = n.life
		for p := range c.promises[id] {
			if p > m.Epoch {
				c.fail("I3: %s promised %x of %s and acknowledges %x", n.name, p, m.About(), m.Epoch)
			}
		}
	}
}

// lifeOf names the topic of a message as this relay knows it in its present life.
func (n *node) lifeOf(m Message) string { return n.name + "/" + strconv.Itoa(n.life) + "/" + m.About() }

// sameRelay says that one relay drew both epochs, maybe in two of its lives.
func sameRelay(a, b uint64) bool { return drawer(a)/maxLives == drawer(b)/maxLives }

// repeated checks that relays pause before they repeat a message. Otherwise two that disagree would keep each other busy.
func (c *checker) repeated(n *node, m Envelope) {
	most := 20
	switch m.Message.(type) {
	case Entries, Append, Ack, Publish, Published, olderEvents: // one for each event
		most = 1000
	}
	if tenth := c.w.now / (100 * time.Millisecond); tenth != c.interval || c.sentCounts == nil {
		c.interval, c.sentCounts = tenth, map[sending]int{}
	}
	what := sending{reflect.TypeOf(m.Message), m.Message.About(), n.name, m.To}
	if c.sentCounts[what]++; c.sentCounts[what] > most {
		c.fail("%d times within 100 ms: %v", c.sentCounts[what], what)
	}
}

// gap is called when a client's id is unknown. That is right only if the ring has moved on, or if nobody within reach knows the id:
// neither the owner, nor a relay that could talk to the owner and to the client's relay for a while.
func (c *checker) gap(s *subscriber, rt Route, came bool) {
	if s.place.At.Seq < uint64(c.w.plan.full) {
		return // it was still reading the events that fill the ring
	}
	c.gaps++
	t := s.node.r.topics[s.topic]
	if came && s.origin && c.newestEvicted(t.log, s.topic, s.id) {
		c.fail("%s was told at %s that events after %q of %s are gone, and they are all there", s.name, s.node.name, s.id, s.topic)
	}
	if rt.Found == Evicted || rt.Found == Known || came && s.origin && c.evictedID(t.log, s.topic, s.id) {
		seq, _ := t.log.byID(s.id)
		twofold := came && len(t.log.rare.former(seq)) > 0 // nothing says whether it has seen what came after the fork
		if !c.w.plan.small && !twofold && !c.lacksEvicted(s, t.log) {
			c.fail("%s was told at %s that %q of %s is gone, and the ring has no end", s.name, s.node.name, s.id, s.topic)
		}
		return
	}
	knows := func(l *Log) bool {
		found := l.router().route(s.place).Found
		if came {
			found = l.routeID(s.id, c.w.time()).Found
		}
		if seq, here := l.byID(s.id); here && c.justCommitted(l, seq) {
			return false
		}
		return found == Known || found == Evicted
	}
	if knows(t.log) {
		c.fail("%s was told at %s that %q of %s is unknown, and it is there", s.name, s.node.name, s.id, s.topic)
	}
	const settled = 6 * time.Second // after this long, two owners of one topic have met
	healed, owners := c.w.now-c.died > settled, 0
	for _, o := range c.w.nodes {
		if x := o.topicOf(s.topic); x != nil && (x.role == owner || x.role == sealed) {
			owners++
		}
	}
	for _, o := range c.w.nodes {
		if x := o.topicOf(s.topic); x == nil || x.role != owner && x.role != sealed {
			continue
		} else if owners == 1 && knows(x.target()) && !slices.ContainsFunc(c.w.nodes, func(other *node) bool {
			return other.alive && (c.w.connectedFor(o, other) < settled || c.w.connectedFor(s.node, other) < settled) // that one may have brought it
		}) {
			c.fail("%s was told at %s that %q of %s is unknown, and its owner %s knows it", s.name, s.node.name, s.id, s.topic, o.name)
		}
		for _, other := range c.w.nodes {
			healed = healed && (!other.alive || c.w.connectedFor(o, other) > settled)
		}
	}
	for _, o := range c.w.nodes {
		if x := o.topicOf(s.topic); healed && x != nil && knows(x.log) && c.w.connectedFor(s.node, o) > settled {
			c.fail("%s was told at %s that %q of %s is unknown, and %s knows it", s.name, s.node.name, s.id, s.topic, o.name)
		}
	}
}

// ambiguous is called when a client that came with an origin's id gets a gap and loses nothing.
func (c *checker) ambiguous(s *subscriber, l *Log) {
	c.gaps++
	if len(l.rare.aliases(l.base, l.head()))+len(l.rare.vanishedFrom()) == 0 || c.w.calm && !c.forked {
		c.fail("%s was told at %s that %q of %s is ambiguous, and there was no partition", s.name, s.node.name, s.id, s.topic)
	}
}

// lacksEvicted says that a client lacks an event that a log kept once. A full ring evicts some when a lost branch is merged.
func (c *checker) lacksEvicted(s *subscriber, l *Log) bool {
	first := uint64(1)
	if l.has(s.start) {
		first = s.start.Seq + 1
	}
	for seq := first; seq <= l.base; seq++ {
		name, shown := sub(c.places, s.topic)[l.position(seq)]
		if shown && !slices.ContainsFunc(s.seen, func(e Entry) bool { return eventName(e) == name }) {
			return true
		}
	}
	return false
}

// justCommitted says that an event, which may have been merged, is in a log since a moment only.
func (c *checker) justCommitted(l *Log, seq uint64) bool {
	e, _ := l.entry(seq)
	return c.w.time().Sub(time.UnixMilli(e.Commit)) < time.Second
}

// evictedID says that the event with an origin's id was in a log, and was evicted.
func (c *checker) evictedID(l *Log, topic, id string) bool {
	for p, e := range sub(c.entries, topic) {
		if e.ID == id && p.Seq <= l.base && l.has(p) {
			return true
		}
	}
	return false
}

// newestEvicted says that the event with an origin's id is the last one before those that a log keeps. If it was merged, its id does not say
// what a client has seen.
func (c *checker) newestEvicted(l *Log, topic, id string) bool {
	at := l.position(l.base)
	return l.base > 0 && sub(c.entries, topic)[at].ID == id && len(sub(c.byOriginID, topic)[id]) == 1
}

// watchEvictions notes what a relay's rings evict in one step.
func (c *checker) watchEvictions(n *node, do func()) {
	if c.w.plan.limits.Events == 0 {
		do()
		return
	}
	type mark struct {
		l        *Log
		base     uint64
		wasShown bool
	}
	var before []mark
	var names []string
	for _, topic := range c.w.plan.topics {
		if t := n.r.topics[topic]; t != nil {
			for _, l := range []*Log{t.log, t.staged} {
				if l != nil {
					before, names = append(before, mark{l, l.base, l == t.log}), append(names, topic)
				}
			}
		}
	}
	do()
	for _, topic := range c.w.plan.topics {
		if t := n.r.topics[topic]; t != nil {
			for _, l := range []*Log{t.log, t.staged} {
				if l != nil && !slices.ContainsFunc(before, func(m mark) bool { return m.l == l }) { // new, or a copy of a peer's
					before, names = append(before, mark{l, 0, false}), append(names, topic)
				}
			}
		}
	}
	for i, m := range before {
		for seq := m.base + 1; seq <= m.l.base; seq++ {
			sub(c.evicted, names[i])[m.l.position(seq)] = true
		}
		if m.l.base > m.base && !m.wasShown {
			c.noteEvictedUnseen(names[i], m.l, m.base)
		}
	}
}

// noteEvictedUnseen notes the events that a staged log has evicted after a sequence. A merge can append
// more than the ring holds. Those events are never shown at their new positions, so places lacks them.
func (c *checker) noteEvictedUnseen(topic string, l *Log, after uint64) {
	for key, e := range c.event[topic] {
		at, known := l.knownAt(e)
		if known && l.has(at) && after < at.Seq && at.Seq <= l.base {
			sub(c.evictedUnseen, topic)[key] = true
		}
	}
}

// eventName returns the name by which the checker knows an event, wherever it stands and whoever published it.
func eventName(e Entry) string {
	name := string(e.Body[bytes.LastIndexByte(e.Body, '\n')+1:])
	if madeByMerge(e) {
		return fmt.Sprintf("%s#%x", name, e.Key[:6])
	}
	return name
}

// madeByMerge says that an entry is a restated value, a gap or an expiry: no publisher has sent it.
func madeByMerge(e Entry) bool { return e.Number == 0 && !e.Key.chosen() }

// shown checks I1 and I2 when entries become visible at a relay.
func (c *checker) shown(n *node, topic string, entries []Entry, held string) {
	places := sub(c.places, topic)
	first := sub(c.first, topic)
	for _, e := range entries {
		if key, known := places[e.Position]; known && key != eventName(e) {
			c.fail("I2: %s of %s is %s at %s and was %s", e.Position, topic, eventName(e), n.name, key)
		}
		for _, p := range e.Former {
			c.noteFormer(topic, e.Position, p)
		}
		if _, known := places[e.Position]; known {
			continue
		}
		places[e.Position] = eventName(e)
		c.noteWrites(topic, []Entry{e})
		c.checkRises(n, topic, e)
		if e.ID != "" && c.w.plan.relayIDs {
			c.fail("%v of %s has the id %q", e.Position, topic, e.ID)
		}
		if e.Kind == Gap {
			c.notices["gap in the log"]++
		}
		if e.isExpiry() {
			c.expired(n, topic, e)
		} else if madeByMerge(e) && c.w.calm && !c.forked {
			c.fail("%v of %s is %q, and there was no partition", e.Position, topic, e.Body)
		}
		sub(c.entries, topic)[e.Position] = e
		sub(c.formerAtFirst, topic)[e.Position] = e.Former
		if e.ID != "" {
			sub(c.byOriginID, topic)[e.ID] = append(sub(c.byOriginID, topic)[e.ID], e.Position)
		}
		shower, n, t := n.name, n, n.r.topics[topic]
		for _, o := range c.w.nodes { // an owner that shows its own lost branch still commits without showing
			if ot := o.topicOf(topic); t.role != owner && t.role != sealed && ot != nil && (ot.role == owner || ot.role == sealed) &&
				ot.target().has(e.Position) && ot.target().visible >= e.Seq {
				n, t = o, ot
			}
		}
		// The owner may have committed the event, evicted it before anybody saw it there, and died.
		orphan := t.role != owner && t.role != sealed
		if orphan && !sub(c.evicted, topic)[e.Position] {
			c.fail("I1: %s, a %v, is the first to show %v of %s", n.name, t.role, e.Position, topic)
			return
		}
		holders := []*node{}
		for _, o := range c.w.nodes {
			if o.alive && o.holds(topic, e) && !o.dismissed(topic, n) {
				holders = append(holders, o)
			}
		}
		switch {
		case orphan:
		case t.own.alone:
			if others := n.r.standbyChoices(t); len(others) > 0 {
				c.fail("I1: %s shows %v of %s alone and has %v in view", n.name, e.Position, topic, others)
			}
		default:
			if n.name != shower {
				held = t.own.standby
			}
			s := c.w.byName(held)             // it may have been restarted since it acknowledged
			if s != nil && topic == theFeed { // cursors are not merged: a standby that now follows another owner may have dropped this one
				if st := s.topicOf(topic); st != nil && (st.role != standby || st.standby.owner != n.name) {
					s = &node{}
				}
			}
			if s == nil || s.alive && s.life == c.ackLife[fmt.Sprint(topic, "/", t.own.epoch, "/", held)] && !s.holds(topic, e) {
				c.fail("I1: %s shows %v (%s) of %s and its standby %q lacks it", n.name, e.Position, eventName(e), topic, held)
			}
		}
		if _, known := first[eventName(e)]; !known {
			first[eventName(e)] = holders
			sub(c.event, topic)[eventName(e)] = e
			lives := make([]int, len(holders))
			for i, h := range holders {
				lives[i] = h.life
			}
			sub(c.lives, topic)[eventName(e)] = lives
		}
	}
}

// noteFormer notes that the event at a position also stood at another.
func (c *checker) noteFormer(topic string, at, former Position) {
	e, known := sub(c.entries, topic)[at]
	if known && !slices.Contains(e.Former, former) {
		e.Former = append(slices.Clip(e.Former), former)
		sub(c.entries, topic)[at] = e
	}
}

func (c *checker) answered(n *node, topic string, e Entry, first, posted time.Duration, res Result) {
	key := eventName(e)
	switch res.Outcome {
	case Committed, Duplicate:
		c.acks++
		if c.wasOutdated(topic, e) {
			return
		}
		if res.Outcome == Committed {
			c.afterEnd(topic, e, posted)
		}
		// A drop has no place in the order. A merge can still bring an earlier attempt of the event.
		isDropped := res.Outdated && e.Number == res.Count
		if res.Outcome == Committed && e.Feed.Name == "" && !isDropped {
			sub(c.taken, topic)[key] = acceptance{first, posted, fmt.Sprintf("%s/%p", n.name, n.r.topics[topic])} // the pointer changes when the relay drops the topic and takes it up again
		}
		sub(c.acked, topic)[key] = true
		if _, shown := sub(c.first, topic)[key]; shown {
			return
		}
		for _, o := range c.w.nodes { // an owner that shows its own lost branch still commits without showing
			if t := o.topicOf(topic); t != nil && t.own != nil {
				l := t.target()
				if at, x := l.findPublication(&e.Key, e.Number); x != nil && at.Seq <= l.visible {
					return
				}
				if at, ok := l.knownAt(e); ok && at.Seq <= l.visible {
					return
				}
			}
		}
		c.fail("I1: %s acknowledges %s of %s, which nobody has committed", n.name, key, topic)
	case Ended:
		if !c.w.ends(topic) {
			c.fail("%s answers %s of %s as if the topic had ended", n.name, key, topic)
		}
	case Timeout, Full:
	case Stale:
		if e.Feed.Name == "" {
			c.fail("%s answers %s of %s as if a feed had brought it", n.name, key, topic)
		}
	default:
		c.fail("%s answers %s of %s with %d", n.name, key, topic, res.Outcome)
	}
}

// killed is called before a relay dies. What only this relay holds is lost, which takes several kills.
func (c *checker) killed(n *node) {
	c.died = c.w.now
	c.endKilled(n)
	c.notePositionsKilled(n)
	for topic, first := range c.first {
		if topic == theFeed { // cursors are not merged
			continue
		}
		for key, holders := range first {
			e := sub(c.event, topic)[key]
			if !n.holds(topic, e) {
				continue
			}
			elsewhere := false
			alone := n.r.topics[topic].own != nil && n.r.topics[topic].own.alone
			for _, o := range c.w.nodes {
				if o.onlyPlansExpiry(topic, e) {
					continue
				}
				elsewhere = elsewhere || o != n && o.alive && o.holds(topic, e) && !((alone || o.paused) && o.dismissed(topic, n)) && !(alone && o.mayRepeat(topic, e))
			}
			for _, o := range c.w.nodes {
				elsewhere = elsewhere || !o.gone && o.disk.has(topic, e) // slow, so last
			}
			if elsewhere {
				continue
			}
			sub(c.timesLost, topic)[key]++
			if e.Kind == Gap {
				c.gapKilled(n, topic, e)
			}
			if t := n.topicOf(topic); t.own != nil && t.own.alone {
				continue
			}
			for i, h := range holders {
				if h != n && h.alive && h.life == sub(c.lives, topic)[key][i] && !h.forgot[topic] && !h.holds(topic, e) && !h.publishes(topic, e) && !c.forgotten(topic, key) {
					c.fail("%s held %s of %s when it was shown, lives, and dropped it; %s was the last to hold it", h.name, key, topic, n.name)
				}
			}
		}
	}
}

// gapKilled is called when the last copy of a gap dies with a relay. A merge puts a gap in the place of
// the events that a lost branch has evicted, and restates their values after it. Nothing else was left
// of those events, so all their copies are lost now.
func (c *checker) gapKilled(n *node, topic string, gap Entry) {
	for key, e := range sub(c.event, topic) {
		isAtOrAfter := func(p Position) bool { return p.Epoch == e.Epoch && p.Seq >= e.Seq }
		isOfLostBranch := slices.ContainsFunc(gap.Former, isAtOrAfter) && !n.topicOf(topic).target().has(e.Position)
		if !isOfLostBranch || !sub(c.evicted, topic)[e.Position] {
			continue
		}
		hasCopy := func(o *node) bool {
			return o.alive && o.holds(topic, e) || !o.gone && o.disk.has(topic, e)
		}
		if !slices.ContainsFunc(c.w.nodes, hasCopy) {
			sub(c.timesLost, topic)[key]++
			c.lostWithGap++
		}
	}
}

package agree

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// ring is what a relay shows of one topic, and who reads it.
type ring struct {
	base    uint64
	entries []Entry
	whole   bool
	since   time.Duration // when it became whole
	readers []*subscriber
	held    bool

	lacksOlder bool // see Backfill
}

func (g *ring) head() uint64 { return g.base + uint64(len(g.entries)) }

func (n *node) ring(topic string) *ring {
	g := n.rings[topic]
	if g == nil {
		g = &ring{}
		n.rings[topic] = g
	}
	return g
}

func (n *node) decide(d Decision) {
	switch d := d.(type) {
	case Show:
		g := n.ring(d.Topic)
		n.w.check.shown(n, d.Topic, d.Entries, d.Standby)
		n.w.check.checkDelay(n, d.Topic, d.Entries)
		if first := d.Entries[0].Seq; len(g.entries) == 0 && (!g.held || first <= g.base) { // the log may have grown since Opened
			g.base = first - 1
		}
		g.held = true
		for _, e := range d.Entries {
			if e.Seq != g.head()+1 {
				n.w.check.fail("%s shows %s %v after %d", n.name, d.Topic, e.Position, g.head())
			}
			g.entries = append(g.entries, e)
		}
	case Replace:
		g := n.ring(d.Topic)
		n.w.check.replaced++
		n.w.check.shown(n, d.Topic, d.Entries, n.r.topics[d.Topic].standbyName())
		g.base, g.entries, g.held = d.Base.Seq, d.Entries, true
		for _, s := range g.readers {
			if s.fresh {
				s.restart(g)
				continue
			}
			s.follow(d.Route(s.place), false)
		}
	case Backfill:
		n.backfill(d)
	case Merged:
		for _, s := range n.ring(d.Topic).readers {
			if s.lost != (Position{}) {
				s.follow(d.Route(s.place), false)
			}
		}
	case Ownership:
		if d.Owner && n.member.Role == Edge {
			n.w.check.fail("%s owns %s and is an edge", n.name, d.Topic)
		}
		if d.Topic == theFeed {
			n.owns(d)
		}
	case Opened:
		g := n.ring(d.Topic)
		g.whole, g.since = true, n.w.now
		if !g.held {
			g.base, g.held = d.Log.Head().Seq, true
		}
		for _, s := range n.w.subs {
			if s.node == n && s.topic == d.Topic && s.state == opening {
				s.opened()
			}
		}
	case Answer:
		if f := n.acks[d.Ticket]; f != nil {
			delete(n.acks, d.Ticket)
			f(d.Result)
		}
	case Resumed:
		if f := n.routes[d.Ticket]; f != nil {
			delete(n.routes, d.Ticket)
			f(d.Route)
		}
	case Forget:
		delete(n.rings, d.Topic)
		n.forgot[d.Topic] = true
		for _, s := range n.w.subs {
			if s.node == n && s.topic == d.Topic && s.state != idle {
				n.w.check.fail("%s forgot %s under a subscriber", n.name, d.Topic)
			}
		}
	case Notice:
		n.w.check.notices[d.Name]++
		if d.Name == "rejected" {
			n.w.check.fail("%s rejected a copy of %s %s", n.name, d.Topic, d.Detail)
		}
		n.w.check.ownerChanged(n, d)
		n.w.logf("%s %s: %s %s", n.name, d.Topic, d.Name, d.Detail)
	}
}

// pump lets every subscriber read what its ring has.
func (n *node) pump() {
	for _, topic := range n.w.plan.topics { // in order, because reading draws random numbers
		if g := n.rings[topic]; g != nil {
			for _, s := range g.readers {
				s.read(g)
			}
		}
	}
}

type clientState uint8

const (
	idle     clientState = iota
	opening              // the topic's log is not complete here yet
	resuming             // waits for a route
	reading
)

// subscriber is a client that goes on at another relay when its stream ends. It remembers only the last id that it got. The other fields
// are what the relay knows that serves it.
type subscriber struct {
	w     *world
	name  string
	topic string
	id    string // the client's Last-Event-ID

	node    *node
	state   clientState
	fresh   bool // has seen nothing: from=oldest
	slow    bool // reads a few events at a time
	place   Place
	cursor  uint64
	skip    []uint64
	lost    Position
	missing bool

	came time.Duration // when it last connected
	away time.Duration // the longest time that it then waited for its stream to go on

	values  values
	partial bool    // its last state said so
	skipped []Entry // see checker.skippedByID

	seen        []Entry  // transcript
	start       Position // the position before the first event that it must get
	gap         int      // index into seen of the last gap
	transitions []transition
	origin      bool // id is one that the origin set
	// The client had also seen a lost branch when it got the event of id. An id of the origin cannot say that.
	seenLostBranch bool
}

// transition is a place in seen where a client went on without knowing all that it had seen.
type transition struct {
	at   int
	kind transitionKind
	id   string // with which it came
	was  Place

	log     *router // what the relay knew
	twofold bool    // the relay knew that the event with this id also stood on a lost branch
}

type transitionKind uint8

const (
	cameByOriginID    transitionKind = iota // it came with an id that the origin set
	forgotBranch                            // the same, and it had seen a lost branch, of which the id says nothing
	fromUnknownBranch                       // it came from a branch that this relay does not know, or whose end is lost
	toldOfLoss                              // it was told that the last events which it had seen are lost
	toldOfAmbiguity                         // it came with an origin's id, and got a gap because events may repeat
	rerouted                                // it got a new route, for whatever reason
	thirdBranch                             // it had seen three branches, and a Place has room for two
)

func (s *subscriber) addTransition(kind transitionKind) {
	l := s.node.r.topics[s.topic].log
	seq, _ := l.byID(s.id)
	s.transitions = append(s.transitions, transition{len(s.seen), kind, s.id, s.place, l.router(), len(l.rare.former(seq)) > 0})
}

// between says that a client made such a transition between two events that it got.
func (s *subscriber) between(i, j int, kind transitionKind) bool {
	return slices.ContainsFunc(s.transitions, func(e transition) bool {
		return e.kind == kind && i < e.at && e.at <= j && (kind != cameByOriginID || s.w.check.ambiguousID(s, e))
	})
}

// revisited says that a client had seen a branch merged into another, and then came to a relay that still showed the branch. The client's
// place does not mention that event of the branch.
func (s *subscriber) revisited(i, j int, at Position) bool {
	return slices.ContainsFunc(s.transitions, func(e transition) bool {
		return e.kind == fromUnknownBranch && i < e.at && e.at <= j && e.was.At.Epoch != at.Epoch && (e.was.Lost.Epoch != at.Epoch || e.was.Lost.Seq < at.Seq)
	})
}

func (s *subscriber) connect(n *node) {
	if !n.alive || n.paused || n.member.State == Draining {
		return
	}
	s.node, s.state, s.came = n, opening, s.w.now
	n.input(func() { n.r.Open(s.w.time(), s.topic, false) })
	if s.state == opening && s.node == n && n.ring(s.topic).whole {
		s.opened()
		n.drain()
	}
}

func (s *subscriber) opened() {
	n := s.node
	g := n.ring(s.topic)
	if g.lacksOlder && s.needsOlder() {
		return
	}
	if s.fresh {
		s.restart(g)
		s.state = reading
		g.readers = append(g.readers, s)
		return
	}
	s.state = resuming
	n.ticket++
	life := n.life
	n.routes[n.ticket] = func(rt Route) {
		if s.node != n || n.life != life || s.state != resuming {
			return
		}
		s.state = reading
		if rt.Found == Known { // checker.gap looks at the others
			s.away = max(s.away, s.w.now-s.came)
		}
		g := n.ring(s.topic)
		g.readers = append(g.readers, s)
		s.follow(rt, true)
	}
	n.r.Resume(s.w.time(), s.topic, s.id, n.ticket)
}

// restart goes on from the oldest event that is kept.
func (s *subscriber) restart(g *ring) {
	s.cursor, s.skip, s.lost, s.missing = g.base, nil, Position{}, false
	s.values, s.partial = stateAt(s.node.r.topics[s.topic].log, g.base)
	s.start = s.node.r.topics[s.topic].log.position(g.base)
	s.place, s.id, s.origin, s.seenLostBranch = Place{At: s.start}, s.start.String(), false, false
}

// follow goes on as the relay says.
func (s *subscriber) follow(rt Route, came bool) {
	g := s.node.ring(s.topic)
	s.w.logf("%s at %s goes on from %q %v (%d seen): %+v", s.name, s.node.name, s.id, s.place, len(s.seen), rt)
	if l := s.node.r.topics[s.topic].log; s.w.trace != nil {
		s.w.logf("  log %v from %d to %d of %d, lost %v", l.spans, l.base, l.visible, l.head(), l.lost)
	}
	if rt.Found != Known || rt.After < g.base {
		s.w.check.gap(s, rt, came)
		s.w.logf("%s gap at %s", s.name, s.node.name)
		s.gap = len(s.seen)
		s.restart(g)
		return
	}
	l := s.node.r.topics[s.topic].log
	s.addTransition(rerouted)
	switch {
	case came && s.origin: // the id does not say on which branch it saw the event, nor what else it has seen
		s.addTransition(cameByOriginID)
		if s.seenLostBranch {
			s.addTransition(forgotBranch)
		}
	case s.place.Lost != (Position{}) && rt.Lost != (Position{}) && rt.Lost != s.place.Lost && !l.has(s.place.Lost):
		s.addTransition(thirdBranch)
	}
	if rt.Vanished && came && s.origin {
		s.w.check.ambiguous(s, l)
		s.addTransition(toldOfAmbiguity)
	} else if rt.Vanished {
		s.w.check.vanished(s, came)
		s.addTransition(fromUnknownBranch)
		s.addTransition(toldOfLoss)
	}
	if rt.Missing && (came || s.lost != (Position{})) {
		s.addTransition(fromUnknownBranch)
	}
	if s.w.mutate == forgetLost {
		rt.Lost, rt.Missing = Position{}, false
	}
	s.cursor, s.skip, s.lost, s.missing = rt.After, rt.Skip, rt.Lost, rt.Missing
	s.place = Place{At: l.position(rt.After), Lost: rt.Lost}
	if rt.Vanished { // it gets a gap event, which has an id, and the state
		s.values, s.partial = stateAt(l, rt.After)
		s.id, s.origin, s.seenLostBranch = s.place.String(), false, s.lost != (Position{})
	}
}

func (s *subscriber) read(g *ring) {
	if s.cursor < g.base {
		s.w.check.fail("%s at %s: cursor %d below the ring %d", s.name, s.node.name, s.cursor, g.base)
		return
	}
	for read := 0; s.cursor < g.head(); read++ {
		if s.slow && read >= max(3, int(g.head()-s.cursor)/100) { // one that begins anew must come to the end of the run
			s.w.after(s.w.between(time.Millisecond, 20*time.Millisecond), func() {
				if n := s.node; n != nil && s.state == reading {
					s.read(n.ring(s.topic))
				}
			})
			return
		}
		e := g.entries[s.cursor-g.base]
		s.cursor++
		skip := len(s.skip) > 0 && s.skip[0] == e.Seq
		if skip {
			s.skip = s.skip[1:]
		}
		if len(s.skip) == 0 && !s.missing {
			s.lost = Position{}
		}
		s.place = Place{At: e.Position, Lost: s.lost}
		if skip {
			continue // the client gets nothing, so its id stays
		}
		s.fresh = false
		s.seenLostBranch = s.lost != (Position{})
		s.seen = append(s.seen, e)
		s.values.apply(e.Body)
		if s.w.trace != nil {
			s.w.logf("    %s reads %v %q formerly %v", s.name, e.Position, e.Body, e.Former)
		}
		if s.id, s.origin = e.ID, e.ID != ""; !s.origin {
			s.id = s.place.String()
		}
		if s.w.rng.IntN(s.w.moveInterval()) == 0 && !s.w.healing { // the client moves while it is reading
			s.w.after(0, s.move)
			return
		}
	}
}

func (s *subscriber) detach() {
	if s.node == nil {
		return
	}
	n := s.node
	s.node, s.state = nil, idle
	if g := n.rings[s.topic]; g != nil {
		g.readers = slices.DeleteFunc(g.readers, func(o *subscriber) bool { return o == s })
		busy := false
		for _, o := range s.w.subs {
			busy = busy || o.node == n && o.topic == s.topic
		}
		if n.alive && !busy {
			n.input(func() { n.r.Close(s.w.time(), s.topic, false) })
		}
	}
	s.w.after(s.w.between(50*time.Millisecond, 500*time.Millisecond), s.retry)
}

func (s *subscriber) retry() {
	if s.node != nil {
		return
	}
	s.connect(s.w.nodes[s.w.rng.IntN(len(s.w.nodes))])
	if s.node == nil {
		s.w.after(s.w.between(50*time.Millisecond, 300*time.Millisecond), s.retry)
	}
}

// moveInterval returns after how many events a client moves, on average.
func (w *world) moveInterval() int {
	if w.plan.trials != nil {
		return 100
	}
	return 400
}

func (s *subscriber) move() {
	s.detach() // and somewhere else soon
}

// publisher posts one event after another, and repeats each under its key until it is acknowledged. One that streams posts groups of
// events, which are counted under one key.
type publisher struct {
	w       *world
	id      int
	streams bool
	node    *node
	count   int
	group   int // events that are being posted, the last of which is number count
	topic   string
	began   time.Duration // when they were first posted
	try     int
	stop    bool
	busy    bool
}

// streamer is the name of the publisher that streams.
const streamer = "p9"

// published returns the event that a publisher posts under a name, such as p1-7.
func published(name string) Entry {
	who, digits, _ := strings.Cut(name, "-")
	count, _ := strconv.Atoi(digits)
	e := Entry{Key: KeyOf(name), Body: []byte(name)}
	if who == streamer {
		e.Key, e.Number = KeyOf(who), uint64(count)
	}
	return e
}

func (p *publisher) next() {
	if p.stop {
		return
	}
	p.group, p.topic = 1, p.w.plan.topics[0]
	if p.streams {
		p.group = 1 + p.w.rng.IntN(12)
	} else {
		p.topic = p.w.plan.topics[p.w.rng.IntN(len(p.w.plan.topics))]
	}
	p.count += p.group
	p.busy, p.began = true, p.w.now
	p.post()
}

func (p *publisher) post() {
	p.try++
	try := p.try
	if p.node == nil || !p.node.alive || p.node.paused || p.node.member.State == Draining || p.w.rng.IntN(50) == 0 {
		p.node = p.w.nodes[p.w.rng.IntN(len(p.w.nodes))]
	}
	n := p.node
	if !n.alive || n.paused {
		p.w.after(100*time.Millisecond, func() {
			if p.try == try {
				p.post()
			}
		})
		return
	}
	n.ticket++
	topic, began, posted := p.topic, p.began, p.w.now
	var entries []Entry
	for count := p.count - p.group + 1; count <= p.count; count++ {
		name := fmt.Sprintf("p%d-%d", p.id, count)
		e := published(name)
		e.Body = append(subject(count, began), e.Body...)
		if p.w.plan.ids && count%3 != 0 {
			e.ID = "id:" + name
		}
		entries = append(entries, e)
		p.w.giveVersion(name)
		p.w.check.publishing(n, topic, name)
	}
	n.acks[n.ticket] = func(res Result) {
		for _, e := range entries {
			p.w.check.answered(n, topic, e, began, posted, res)
		}
		if p.try != try {
			return
		}
		if res.Outcome == Committed || res.Outcome == Duplicate || res.Outcome == Ended {
			p.busy = false
			p.w.after(p.w.between(0, time.Duration(p.group)*p.w.plan.think), p.next)
			return
		}
		p.w.check.refusals[res.Outcome]++
		p.w.after(p.w.between(20*time.Millisecond, 200*time.Millisecond), p.post)
	}
	ticket := n.ticket
	n.input(func() { n.r.Publish(p.w.time(), topic, slices.Clone(entries), ticket) })
	p.w.after(8*time.Second, func() { // the client gives up waiting
		if p.try == try && p.busy {
			p.post()
		}
	})
}

func (p *publisher) interrupted() {
	try := p.try
	p.w.after(100*time.Millisecond, func() {
		if p.try == try && p.busy {
			p.node = nil
			p.post()
		}
	})
}

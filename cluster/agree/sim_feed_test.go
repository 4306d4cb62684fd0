package agree

import (
	"fmt"
	"strconv"
	"time"
)

// theFeed is the feed's own topic: its entries are cursors, and its owner pulls.
const theFeed = "feed:origin"

// originServer is what the feed pulls: a stream of events with ids, each for a topic.
type originServer struct {
	w       *world
	items   []item
	stop    bool
	closed  time.Duration // when it was closed; zero: it is open
	pulls   int
	repeats int // events that it has sent again
	stale   int // answers Stale, which former owners of the feed get
	reached int // how many items have been published at most
}

type item struct{ topic, id, subject, body string }

func (o *originServer) next() {
	if o.stop {
		return
	}
	n := len(o.items)
	for _, r := range o.w.nodes {
		if r.alive && r.pull != nil && r.pull.next < n-30 { // slow links: let it catch up
			o.w.after(200*time.Millisecond, o.next)
			return
		}
	}
	it := item{topic: o.w.plan.topics[o.w.rng.IntN(len(o.w.plan.topics))], body: "f" + strconv.Itoa(n)}
	it.id, it.subject = "id:"+it.body, string(subject(n, o.w.now))
	if n > 10 && o.w.rng.IntN(30) == 0 && o.w.plan.reuse { // another event under an old id
		it.id = o.items[n-1-o.w.rng.IntN(5)].id
	}
	o.items = append(o.items, it)
	o.w.after(o.w.between(0, 2*o.w.plan.think), o.next)
}

// puller is the relay that owns the feed. It publishes the origin's events to their topics, one after another.
type puller struct {
	n    *node
	mark FeedMark
	next int           // the next item
	old  int           // items before this one are repeats
	lost bool          // all relays that held a cursor were killed: it begins with the first item
	last time.Duration // when it last published one, or began
}

func (n *node) owns(d Ownership) {
	n.pull = nil
	if !d.Owner {
		return
	}
	p := &puller{n: n, mark: FeedMark{Name: theFeed, Epoch: d.Epoch}}
	l := n.r.topics[theFeed].target()
	if e, ok := l.entry(l.head()); ok {
		fmt.Sscanf(string(e.Body), "c%d", &p.next)
		p.next++
	} else {
		p.lost = n.w.origin.reached > 0
	}
	n.pull, p.last = p, n.w.now
	p.connect()
}

// placeFeed has each owner of the feed keep it, or hand it to any relay. After the faults they all keep it.
func (w *world) placeFeed() {
	for _, n := range w.nodes {
		to := n.name
		if !w.healing && w.rng.IntN(3) == 0 {
			to = w.nodes[w.rng.IntN(len(w.nodes))].name
		}
		n.input(func() { n.r.Place(w.time(), theFeed, to) })
	}
	if w.origin.closed == 0 {
		w.after(w.between(0, 2*time.Second), w.placeFeed)
	}
}

// connect begins a pull at the cursor. Some origins repeat a few events from before it.
func (p *puller) connect() {
	w := p.n.w
	p.mark.Pull++
	w.origin.pulls++
	if p.old = max(p.old, p.next); p.lost { // it may have connected again while it got repeats
		p.old = max(p.old, w.origin.reached)
	}
	if w.rng.IntN(2) == 0 {
		k := min(w.rng.IntN(4), p.next)
		p.next -= k
		w.origin.repeats += k
	}
	w.logf("%s pulls from item %d as %x/%d", p.n.name, p.next, p.mark.Epoch, p.mark.Pull)
	p.fresh()
}

func (p *puller) fresh() {
	mark := p.mark
	p.n.w.after(p.n.w.between(0, time.Millisecond), func() { p.pass(mark) })
}

// pass publishes the next event to its topic. The cursor follows when that is committed.
func (p *puller) pass(mark FeedMark) {
	n, w := p.n, p.n.w
	if n.pull != p || p.mark != mark || w.origin.closed > 0 {
		return
	}
	if n.paused || p.next >= len(w.origin.items) {
		w.after(20*time.Millisecond, func() { p.pass(mark) })
		return
	}
	it := w.origin.items[p.next]
	entries := []Entry{{ID: it.id, Body: []byte(it.subject + it.body), Feed: mark}}
	e := &entries[0]
	if w.mutate == forgetEpoch { // it counts as from the newest pull, whoever publishes it
		for _, o := range w.nodes {
			if t := o.topicOf(it.topic); t != nil && e.Feed.before(t.feeds[theFeed].mark) {
				e.Feed = t.feeds[theFeed].mark
			}
		}
	}
	n.ticket++
	ticket := n.ticket
	n.acks[ticket] = func(res Result) {
		w.check.answered(n, it.topic, *e, 0, 0, res)
		if n.pull != p || p.mark != mark {
			return
		}
		switch res.Outcome {
		case Committed, Duplicate, Ended:
			if res.Outcome == Committed && p.next < p.old {
				for i := p.next + 1; i < p.old; i++ {
					w.check.noteStrayRepeat(w.origin.items[i])
				}
			}
			if p.next%w.plan.records == 0 {
				cursor := []Entry{{Body: []byte("c" + strconv.Itoa(p.next)), Feed: mark}}
				n.ticket++
				at := n.ticket
				w.after(0, func() { n.input(func() { n.r.Publish(w.time(), theFeed, cursor, at) }) })
			}
			p.next++
			w.origin.reached = max(w.origin.reached, p.next)
			p.last = w.now
			if w.rng.IntN(60) == 0 {
				p.connect() // the origin hung up
			} else {
				p.fresh()
			}
		case Stale: // another relay pulls, or this one gets a new epoch
			w.origin.stale++
		default: // it may still be committed: begin again at the cursor
			p.old = max(p.old, p.next+1)
			w.after(100*time.Millisecond, func() {
				if n.pull == p && p.mark == mark {
					p.connect()
				}
			})
		}
	}
	n.input(func() { n.r.Publish(w.time(), it.topic, entries, ticket) })
}

// noteStrayRepeat notes an event that the origin repeats after one that was new to the topic's log. That is no longer an unbroken run of
// known events, so the event is committed again.
func (c *checker) noteStrayRepeat(it item) { sub(c.strayRepeats, it.topic)[it.body] = true }

// feed checks at the end that everything the origin has sent was published, once.
func (c *checker) feed() {
	o := c.w.origin
	if o == nil {
		return
	}
	pulling, passed := "", 0
	for _, n := range c.w.nodes {
		if t := n.topicOf(theFeed); t != nil && t.role == owner {
			if pulling != "" {
				c.fail("%s and %s both own the feed at the end", pulling, n.name)
			}
			if pulling = n.name; n.pull == nil {
				c.fail("%s owns the feed and does not pull it", n.name)
			} else if passed = n.pull.next; passed < len(o.items) && o.closed-n.pull.last > 2*time.Second { // else its links are slow
				c.fail("%s has passed %d of %d events of the feed", n.name, passed, len(o.items))
			}
		} else if n.alive && n.pull != nil {
			c.fail("%s pulls the feed and does not own it", n.name)
		}
	}
	for _, it := range o.items[:passed] {
		if _, shown := sub(c.first, it.topic)[it.body]; !shown && !c.w.ends(it.topic) {
			c.fail("%s of the feed was never shown", it.body)
		}
	}
}

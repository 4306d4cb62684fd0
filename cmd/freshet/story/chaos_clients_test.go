package story

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// The clients of chaos. Topics have publishers, and "scores" has an origin that the relays pull:
//
//	match/1  ids of the relay's
//	match/2  ids that the publishers set      each topic has subscribers that stay at a relay as long as it runs,
//	scores   ids that the origin sets         and some that hop between relays, one of them with two topics in each stream
const (
	namedTopic    = "match/2"
	relayIDsTopic = "match/3" // publishers set ids, and the rule says "ids: relay"
	fedTopic      = "scores"
	chaosRate     = 60 // events a second, of each publisher and of the origin
)

// startClients starts all publishers and subscribers.
func (c *chaos) startClients() (check func()) {
	for i, topic := range c.topics {
		for k := range 2 {
			home := c.relays[(2*i+k)%len(c.relays)]
			c.posters[topic] = append(c.posters[topic], post(c.t, fmt.Sprintf("p%d", k+1), topic, chaosRate, 0,
				func(int) string { return c.at(home) }, func(p *poster) {
					p.token, p.names = chaosToken, topic != c.topics[0]
					p.client = manner{dial: c.dial}.client()
					c.t.Cleanup(p.client.CloseIdleConnections)
				}))
		}
	}
	topics := slices.Clone(c.topics)
	if c.origin != nil {
		topics = append(topics, fedTopic)
	}
	for i, topic := range topics {
		ambiguous := c.partition != nil && (topic == namedTopic || topic == fedTopic)
		notice := outageNotice
		if topic == fedTopic {
			notice = lateNotice
		}
		for k, r := range c.relays {
			for _, how := range []manner{manners[k%2], manners[2+k%2]} {
				how.dial = c.dial
				c.watchers[topic] = append(c.watchers[topic], watch(c.t, topic+"@"+r.name+"/"+how.name, topic, how, func() string { return c.at(r) }, func(w *watcher) {
					w.mergeGaps, w.notice = ambiguous, notice
				}))
			}
		}
		for k := range 2 {
			home, how := c.relays[(i+2*k)%len(c.relays)], manners[(i+k)%len(manners)]
			how.dial = c.dial
			c.watchers[topic] = append(c.watchers[topic], watch(c.t, topic+"/hopper/"+how.name, topic, how, func() string { return c.near(home) }, func(w *watcher) {
				w.hop = time.Duration(150+rand.IntN(250)) * time.Millisecond
				w.home, w.notice = home.name, notice
				// An origin's id does not say which side of a partition the client has seen.
				w.again, w.mergeGaps = ambiguous, ambiguous
			}))
		}
		// The ids of several topics do say which side it was.
		home, beside := c.relays[(i+1)%len(c.relays)], topics[(i+1)%len(topics)]
		how := manner{http2: i%2 == 0, dial: c.dial}
		c.watchers[topic] = append(c.watchers[topic], watch(c.t, topic+"/hopper/beside "+beside, topic, how, func() string { return c.near(home) }, func(w *watcher) {
			w.hop, w.home, w.beside = 300*time.Millisecond, home.name, beside
			w.mergeGaps, w.notice = ambiguous, notice
		}))
	}
	return c.checkTranscripts
}

// at is a relay, or another while it does not run.
func (c *chaos) at(home *chaosRelay) string {
	if home.up.Load() {
		return home.url
	}
	return c.near(home)
}

// near is any relay on the same side as home, if there are two sides.
func (c *chaos) near(home *chaosRelay) string {
	side := c.side(home)
	if len(side) == 0 {
		return home.url
	}
	return side[rand.IntN(len(side))].url
}

// side lists the relays that run and that a relay can reach, itself included.
func (c *chaos) side(home *chaosRelay) (list []*chaosRelay) {
	apart := c.apart.Load()
	for _, r := range c.relays {
		if r.up.Load() && (apart == nil || slices.Contains(*apart, r) == slices.Contains(*apart, home)) {
			list = append(list, r)
		}
	}
	return list
}

// settleSides waits until those who hop are on their side of a partition that is about to begin: what one side commits from then
// on, the other does not know.
func (c *chaos) settleSides() {
	for _, watchers := range c.watchers {
		for _, w := range watchers {
			if w.hop == 0 {
				continue
			}
			home := c.relays[slices.IndexFunc(c.relays, func(r *chaosRelay) bool { return r.name == w.home })]
			w.await("a stream of its side", patience, func() bool {
				return w.live && slices.ContainsFunc(c.side(home), func(r *chaosRelay) bool { return r.url == w.relay })
			})
		}
	}
}

// A silence is the time in which some subscribers heard nothing.
type silence struct {
	began    time.Time
	watchers []*watcher
	from     []int // deliveries that each had before
}

// listen notes who hears events through other relays than one: those must go on.
func (c *chaos) listen(but *chaosRelay) *silence {
	h := &silence{began: time.Now()}
	for _, watchers := range c.watchers {
		for _, w := range watchers {
			w.mu.Lock()
			if w.hop == 0 && w.live && (but == nil || w.relay != but.url) {
				h.watchers, h.from = append(h.watchers, w), append(h.from, len(w.got))
			}
			w.mu.Unlock()
		}
	}
	return h
}

// longest is the longest silence since, and whose it was.
func (h *silence) longest() (silence time.Duration, who *watcher, after time.Duration) {
	for i, w := range h.watchers {
		w.mu.Lock()
		last := h.began
		for _, d := range w.got[h.from[i]:] {
			if s := d.at.Sub(last); s > silence {
				silence, who, after = s, w, last.Sub(h.began)
			}
			last = d.at
		}
		w.mu.Unlock()
	}
	return silence, who, after
}

// endFeed wants every subscriber of the origin's events to have got them.
func (c *chaos) endFeed(ordered bool) {
	c.t.Helper()
	last := c.origin.rest()
	c.origin.want(last, c.watchers[fedTopic], ordered)
	c.t.Logf("%s: %d events of the origin; %d connections to it", fedTopic, last, len(c.origin.pulls))
}

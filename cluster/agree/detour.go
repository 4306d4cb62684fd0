package agree

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// If two relays lose the link between them, a third one that has links to both passes their messages on. To the rest of the protocol such
// a detour is a connection like any other: what was under way begins again, and messages keep their order until the detour ends.
//
//	r1 ──hello 7──► r2 ──hello 7──► r3       r1 has lost its link to r3, and asks r2
//	r1 ◄──hello 7── r2 ◄──hello 7── r3       both go on as with a new link
//	r1 ◄──broken 7── r2                       r2 has lost r3 too, or has a new link to it: messages may be lost
//
// Of the two relays, the one whose name sorts first makes the detour.

// detour is how a relay without a link is reached.
type detour struct {
	via    string // the relay that passes messages on; empty: there is no detour
	route  uint64 // number of this detour: the time when it was asked for, in Unix milliseconds
	asking uint64 // number of a detour that is being made; zero: none is
	tries  int
	retry  instant // when to try again

	replaced string // via, as it was before the current link; empty: the link has replaced no detour
}

type (
	// Pass carries a message of From to To, as AppendMessage writes it. Route is the number of the detour. Probe is a time, by which the
	// receiver finds the difference between its clock and From's; see probeTime.
	Pass struct {
		From, To string
		Route    uint64
		Probe    int64
		Body     []byte
	}
	// Hello asks for a detour, and is also the answer.
	Hello struct{}
	// Broken says that a detour has ended. What was sent to Peer may be lost. It comes from the relay in between,
	// or in a Pass from Peer, which releases before 0.6.0 ignore.
	Broken struct {
		Peer  string
		Route uint64
	}
)

func (Pass) About() string   { return "" }
func (Hello) About() string  { return "" }
func (Broken) About() string { return "" }

// transit is a detour between two other relays that leads over this one. Their names are sorted.
type transit [2]string

func transitOf(a, b string) transit { return transit{min(a, b), max(a, b)} }

// probeTime is what the sender of a Pass writes into it. As with all times in messages, each relay that reads the Pass changes it by the
// difference between the sender's clock and its own. What has become of it says by how much the first and the last clock differ.
const probeTime = 1 << 40 // Unix milliseconds

// askAtOnce is how many relays are asked at once to carry a detour.
const askAtOnce = 3

// makeDetours asks for detours to the relays that gossip has in view and that cannot be reached.
func (r *Relay) makeDetours() {
	r.detourDue = 0
	for _, m := range r.members(true) {
		p := r.peers[m.Name]
		if p.reached() || r.cfg.Name > m.Name {
			continue
		}
		if !p.retry.After(r.now) {
			if p.asking == 0 { // else an answer may still be on its way
				p.asking = max(uint64(r.clock.UnixMilli()), p.route+1)
			}
			p.retry = r.now.Add(2 * r.cfg.Pause)
			for _, by := range r.carriers(p) {
				r.send(by, Pass{r.cfg.Name, m.Name, p.asking, probeTime, helloFor(p)})
			}
		}
		if r.detourDue.IsZero() || p.retry.Before(r.detourDue) {
			r.detourDue = p.retry
		}
	}
}

// carriers returns some of the relays that have a link to this one, others at each try.
func (r *Relay) carriers(p *peer) []string {
	var linked []string
	for _, m := range r.members(false) {
		if m.Name != r.cfg.Name && r.peers[m.Name].link == linkUp {
			linked = append(linked, m.Name)
		}
	}
	if len(linked) > askAtOnce {
		at := p.tries * askAtOnce % len(linked)
		linked = slices.Concat(linked[at:], linked[:at])[:askAtOnce]
	}
	p.tries++
	return linked
}

// send sends a message on the link to a relay, or on the detour.
func (r *Relay) send(to string, m Message) {
	if p := r.peers[to]; p != nil && p.link != linkUp && p.via != "" {
		body := AppendMessageFor(nil, m, p.protocol())
		if len(body) == 0 {
			return
		}
		to, m = p.via, Pass{r.cfg.Name, to, p.route, probeTime, body}
	}
	r.out.Messages = append(r.out.Messages, Envelope{to, m})
}

func (r *Relay) onPass(by string, m Pass) {
	if m.To != r.cfg.Name {
		p := r.peers[m.To]
		if p == nil || p.link != linkUp {
			return // the sender was told that the detour has ended, or tries again
		}
		r.transits[transitOf(m.From, m.To)] = m.Route
		r.out.Messages = append(r.out.Messages, Envelope{m.To, m})
		return
	}
	p := r.peers[m.From]
	if p == nil || p.link == linkUp {
		return
	}
	message, err := ParseMessage(m.Body, time.Duration(probeTime-m.Probe)*time.Millisecond)
	if err != nil {
		return // a message of another version
	}
	if message != (Hello{}) {
		if p.via == by && p.route == m.Route {
			r.Receive(r.clock, m.From, message)
		}
		return
	}
	switch {
	case m.From < r.cfg.Name:
		if p.via != "" && p.route >= m.Route {
			return // the same request came by another relay, or an older one came late
		}
		r.out.Messages = append(r.out.Messages, Envelope{by, Pass{r.cfg.Name, m.From, m.Route, probeTime, m.Body}})
	case p.asking != m.Route || p.via != "":
		return
	}
	p.via, p.route, p.asking, p.since = by, m.Route, 0, r.now
	p.negotiated = helloProtocol(m.Body)
	r.resetLink(m.From)
}

func (r *Relay) onBroken(by string, m Broken) {
	p := r.peers[m.Peer]
	if p == nil || p.via == "" || p.route != m.Route {
		return
	}
	if by == p.via || by == m.Peer {
		r.detourBroken(p)
	}
}

// cancelReplacedDetour follows the end of a link. If the response to its handshake was lost, the peer never
// had that link, and still relies on the detour that this relay has given up for it.
func (r *Relay) cancelReplacedDetour(p *peer) {
	if carrier := r.peers[p.replaced]; carrier != nil && carrier.link == linkUp {
		body := AppendMessageFor(nil, Broken{r.cfg.Name, p.route}, p.protocol())
		r.send(carrier.Name, Pass{r.cfg.Name, p.Name, p.route, probeTime, body})
	}
	p.replaced = ""
}

func (r *Relay) detourBroken(p *peer) {
	if p.via = ""; !p.inGossip {
		r.forgetPeer(p)
	}
	r.resetLink(p.Name)
}

// endDetours ends the detours that led over a link that has ended.
func (r *Relay) endDetours(name string) {
	for _, other := range slices.Sorted(maps.Keys(r.peers)) {
		if p := r.peers[other]; p != nil && p.via == name {
			r.detourBroken(p)
		}
	}
	var ends []transit
	for c := range r.transits {
		if c[0] == name || c[1] == name {
			ends = append(ends, c)
		}
	}
	slices.SortFunc(ends, func(a, b transit) int { return strings.Compare(a[0]+" "+a[1], b[0]+" "+b[1]) })
	for _, c := range ends { // the relay at the link notices by itself
		other := c[0]
		if other == name {
			other = c[1]
		}
		r.send(other, Broken{name, r.transits[c]})
		delete(r.transits, c)
	}
}

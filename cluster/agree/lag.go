package agree

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// A topic's lag at a follower is how long ago its owner may have committed an event that is not here
// yet. It is the sum of all delays on the way, of which the follower measures only the last:
//
//	owner ─▶ the topic's queue ─▶ link ─▶ region's parent ─▶ the topic's queue ─▶ link ─▶ follower
//
// So while anything is late at a relay, it reports that to the others, a few times a second. A report
// overtakes the topics' queues, and is itself only as late as its link. A healthy cluster sends none.

const (
	// maxLag is the lag up to which a relay vouches for a log. A viewer relies on a pulse for five
	// seconds, so no value is more than eight seconds behind without a mark.
	maxLag = 3 * time.Second
	// leastLinkLag is above the lag of a healthy link to any place. Less is reported only beside late topics.
	leastLinkLag = time.Second
	// reportEvery is by how much a lag can grow until the next report.
	reportEvery = 300 * time.Millisecond
	// maxReportedTopics keeps the reports from filling a link that is slow already.
	maxReportedTopics = 256
)

// A lagReport says what is late at its sender. It holds until the next one, or a new connection.
type lagReport struct {
	Relays []namedLag // how late the sender gets their messages
	Topics []namedLag // how late they are besides, on the way to the receiver; "" is the detours
	Rest   uint64     // bounds the lag of all other topics, in milliseconds
}

type namedLag struct {
	Name   string
	Millis uint64
}

func (lagReport) About() string { return "" }

func (c *coder) lagReport(m *lagReport) {
	named := func(c *coder, lag *namedLag) { c.fields(&lag.Name, &lag.Millis) }
	list(c, &m.Relays, named)
	list(c, &m.Topics, named)
	c.number(&m.Rest)
}

// peerLag is what a peer and this relay have reported to each other.
type peerLag struct {
	relays, topics map[string]time.Duration
	rest           time.Duration
	isWarned       bool // this relay's last report was not empty
}

func (l *peerLag) ofTopic(name string) time.Duration { return max(l.topics[name], l.rest) }

// SetLinkLag sets a function that returns the age of the oldest message that a relay may have written
// to its link, and that has not arrived.
func (r *Relay) SetLinkLag(f func(peer string) time.Duration) { r.linkLag = f }

// lagFrom returns how late a relay's messages arrive, once they have left its queues.
func (r *Relay) lagFrom(p *peer) time.Duration {
	if r.linkLag == nil {
		return 0
	}
	carrier := r.peers[p.via]
	if p.link == linkUp || carrier == nil {
		return r.linkLag(p.Name)
	}
	return r.linkLag(p.via) + carrier.lag.relays[p.Name] + carrier.lag.ofTopic("")
}

// sender returns the relay from which a follower or the standby expects the topic's events.
func (t *topic) sender() string { return cmp.Or(t.standby.owner, t.up.parent) }

// lagOf returns a topic's lag at a follower or the standby, which may have been replaced; else 0.
func (r *Relay) lagOf(t *topic) time.Duration {
	p := r.peers[t.sender()]
	if p == nil {
		return 0
	}
	lag := r.lagFrom(p) + p.lag.ofTopic(t.name)
	if t.role == follower && !t.up.owner {
		lag += p.lag.relays[t.up.logOwner]
	}
	return lag
}

// Behind counts the topics that this relay follows and cannot vouch for, because they come too late.
// It also returns the one with the highest lag. While a log waits for its parent's copy, its lag goes on
// growing from what the last call found.
func (r *Relay) Behind() (topics int, worst string, lag time.Duration) {
	var completeAt map[string]instant
	for _, t := range r.list.all {
		if !t.wanted() || isInternal(t.name) {
			continue
		}
		l := r.lagOf(t)
		awaitsCopy := t.opened && t.up.parent != "" && !t.up.live
		if at, known := r.completeAt[t.name]; known && awaitsCopy {
			l = max(l, r.now.Sub(at))
		}
		if awaitsCopy || l > maxLag {
			put(&completeAt, t.name, r.now.Add(-l))
		}
		if l <= maxLag {
			continue
		}
		topics++
		if l > lag || l == lag && t.name < worst {
			worst, lag = t.name, l
		}
	}
	r.completeAt = completeAt
	return topics, worst, lag
}

// ReportLag tells the other relays what is late here. queued has, by relay and topic, for how long the
// oldest message has been in the queue of a link. Call it a few times a second while there is such a
// message or a slow link, after a message with PriorityReport, and for as long as it returns true.
func (r *Relay) ReportLag(now time.Time, queued map[string]map[string]time.Duration) (isLate bool) {
	r.set(now)
	names := slices.Sorted(maps.Keys(r.peers))
	names = slices.DeleteFunc(names, func(name string) bool { return name == r.cfg.Name || !r.peers[name].connected() })
	var relays []namedLag
	for _, name := range names {
		p := r.peers[name]
		lag, hasLateTopics := r.lagFrom(p)+p.lag.ofTopic(""), len(p.lag.topics) > 0
		if lag > leastLinkLag || hasLateTopics {
			relays = append(relays, namedLag{name, uint64(lag.Milliseconds())})
		}
	}
	inherited := r.inheritedLags()
	for _, name := range names {
		topics := inherited[name]
		for topic, lag := range queued[name] {
			put(&topics, topic, topics[topic]+lag)
		}
		report, p := newLagReport(relays, topics), r.peers[name]
		isEmpty := len(report.Relays)+len(report.Topics) == 0
		if !isEmpty || p.lag.isWarned {
			r.send(name, report)
		}
		p.lag.isWarned = !isEmpty
		isLate = isLate || !isEmpty || len(p.lag.relays) > 0
	}
	return isLate
}

// inheritedLags returns, by follower, the lags that this relay's parents have reported for its topics.
func (r *Relay) inheritedLags() map[string]map[string]time.Duration {
	byChild := map[string]map[string]time.Duration{}
	for parent, p := range r.peers {
		for name, lag := range p.lag.topics {
			t := r.topics[name]
			if t == nil || t.sender() != parent {
				continue
			}
			for _, child := range r.mayFollow(t) {
				lags := byChild[child]
				put(&lags, name, lag)
				byChild[child] = lags
			}
		}
	}
	return byChild
}

// mayFollow lists the relays that follow a topic from here, or would ask here. One that begins to follow
// must know the lag already, or it would vouch for its copy until the next report.
func (r *Relay) mayFollow(t *topic) []string {
	names := slices.Collect(maps.Keys(t.children))
	if r.regionalParent(t) != r.cfg.Name {
		return names
	}
	for _, m := range r.members(false) {
		if m.Region == r.self().Region {
			names = append(names, m.Name)
		}
	}
	return names
}

func newLagReport(relays []namedLag, topics map[string]time.Duration) lagReport {
	report := lagReport{Relays: relays}
	for name, lag := range topics {
		report.Topics = append(report.Topics, namedLag{name, uint64(lag.Milliseconds())})
	}
	slices.SortFunc(report.Topics, func(a, b namedLag) int {
		return cmp.Or(cmp.Compare(b.Millis, a.Millis), cmp.Compare(a.Name, b.Name))
	})
	if len(report.Topics) > maxReportedTopics {
		report.Rest = report.Topics[maxReportedTopics].Millis
		report.Topics = report.Topics[:maxReportedTopics]
	}
	return report
}

func (r *Relay) onLagReport(from string, m lagReport) {
	p := r.peers[from]
	if p == nil {
		return
	}
	p.lag.relays, p.lag.topics, p.lag.rest = lagsByName(m.Relays), lagsByName(m.Topics), lagOfMillis(m.Rest)
	for name := range p.lag.topics {
		if t := r.topics[name]; t != nil && t.up.parent == from && !t.up.begun {
			t.up.asked = r.now // the answer is in that queue, and asking again would void it
		}
	}
}

func lagsByName(lags []namedLag) (byName map[string]time.Duration) {
	for _, lag := range lags {
		put(&byName, lag.Name, lagOfMillis(lag.Millis)+reportEvery)
	}
	return byName
}

// lagOfMillis keeps sums of lags from overflowing.
func lagOfMillis(ms uint64) time.Duration { return time.Duration(min(ms, 1<<32)) * time.Millisecond }

package cluster

import (
	"time"

	"freshet/cluster/internal/link"
)

// status describes the link to a peer; nil if there is none.
func (ls *Links) status(name string) *LinkStatus {
	ls.mu.Lock()
	p := ls.peers[name]
	if p == nil || p.link == nil {
		ls.mu.Unlock()
		return nil
	}
	l, count := p.link, ls.records[name].links
	ls.mu.Unlock()
	s := l.Status()
	return &LinkStatus{
		Since: s.Began, Delay: s.RoundTrip.Seconds(), Ahead: s.Ahead.Seconds(),
		Quiet:    time.Since(s.Heard).Seconds(),
		Received: s.Received, Sent: s.Sent, Text: s.SentText, Pending: l.Pending(), Links: count,
		CongestionControl: s.Congestion,
	}
}

// peerState is a relay that is in view, or was within the last hour.
type peerState struct {
	name    string
	linked  bool
	links   uint64        // number of links so far
	pending int           // bytes to be sent
	ahead   time.Duration // the peer's clock minus this one's

	congestion string // see link.Status
}

// peerStates lists those relays, in no order.
func (ls *Links) peerStates() []peerState {
	ls.mu.Lock()
	at := time.Now()
	list := make([]peerState, 0, len(ls.records))
	links := make([]*link.Link, 0, len(ls.records))
	for name, x := range ls.records {
		if !x.goneSince.IsZero() && at.Sub(x.goneSince) >= rememberLost {
			continue // setPeers deletes it at the next change of view
		}
		var l *link.Link
		if p := ls.peers[name]; p != nil {
			l = p.link
		}
		list, links = append(list, peerState{name: name, linked: l != nil, links: x.links}), append(links, l)
	}
	ls.mu.Unlock()
	for i, l := range links {
		if l != nil {
			s := l.Status()
			list[i].pending, list[i].congestion = l.Pending(), s.Congestion
			list[i].ahead = s.Ahead + s.RoundTrip/2
		}
	}
	return list
}

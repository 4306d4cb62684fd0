package cluster

import (
	"context"
	"time"

	"freshet/cluster/internal/link"
)

// roundTrip returns how far away a relay is: its delay, without a stall.
func (ls *Links) roundTrip(name string) time.Duration { return min(ls.delay(name), link.MaxRoundTrip) }

// delay returns the last measured round-trip time to a relay. It is link.MaxRoundTrip before the first
// measurement, and 0 once the link has ended.
func (ls *Links) delay(name string) time.Duration {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	p := ls.peers[name]
	switch {
	case p == nil, p.link == nil && ls.records[name].links > 0:
		return 0
	case p.link == nil, !p.link.Status().IsMeasured:
		return link.MaxRoundTrip
	}
	return max(p.link.Status().RoundTrip, 0)
}

// shortestTrip returns the least round-trip time that the link to a relay has had lately; 0 if none was measured.
func (ls *Links) shortestTrip(name string) time.Duration {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if p := ls.peers[name]; p != nil && p.link != nil {
		return p.link.Status().Distance
	}
	return 0
}

// lagFrom is Link.InputLag; 0 without a link.
func (ls *Links) lagFrom(name string) time.Duration {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if p := ls.peers[name]; p != nil && p.link != nil {
		return p.link.InputLag()
	}
	return 0
}

// isPrompt reports whether the link to a relay delivers without delay; for "", whether any link does. A
// link with an edge only has to exist: it serves followers, whose lag the protocol limits.
func (ls *Links) isPrompt(name string) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if name != "" {
		p := ls.peers[name]
		return p != nil && p.link != nil && (p.link.Status().HasEdge || p.link.IsPrompt())
	}
	for _, p := range ls.peers {
		if p.link != nil && p.link.IsPrompt() {
			return true
		}
	}
	return false
}

// endIfSilent is called when another relay has lost a peer, and wants to take over its topics. A patient
// link to that peer would prevent that, so it ends now if it is silent too. The result says whether it did.
func (ls *Links) endIfSilent(name string) bool {
	ls.mu.Lock()
	var l *link.Link
	if p := ls.peers[name]; p != nil {
		l = p.link
	}
	ls.mu.Unlock()
	return l != nil && l.EndIfSilent()
}

// reportLost calls onDown for relays that have had no link for link.PingEvery: a broken link may be back
// in a moment.
func (ls *Links) reportLost(ctx context.Context) {
	unlinked := make(chan struct{}, 1)
	ls.mu.Lock()
	ls.unlinked = unlinked
	ls.mu.Unlock()
	for {
		lost, wait := ls.takeLost()
		next := time.After(wait)
		for _, name := range lost {
			ls.onDown(name)
		}
		select {
		case <-ctx.Done():
			return
		case <-unlinked:
		case <-next:
		}
	}
}

// takeLost returns the relays to report as down, and how long until the next one is due.
func (ls *Links) takeLost() (lost []string, wait time.Duration) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	wait = time.Hour
	for name, p := range ls.peers {
		if p.link != nil || p.reportedDown {
			continue
		}
		if left := link.PingEvery - time.Since(p.since); left > 0 {
			wait = min(wait, left)
		} else {
			p.reportedDown = true
			lost = append(lost, name)
		}
	}
	return lost, wait
}

// noteUnlinked tells reportLost that a relay has no link. The caller holds mu.
func (ls *Links) noteUnlinked() {
	select {
	case ls.unlinked <- struct{}{}:
	default:
	}
}

package cluster

import (
	"slices"
	"sync/atomic"
	"time"
)

// Vouches reports whether this relay has all events of a log, except those that are on their way. It
// sends no message: the links' pings and the parent's reports of its lag are the proof. It is false for a
// log that is not open here or comes over three seconds late, during a failover or a merge, and at a relay that has lost more than half of
// the relays that may own topics, until the log has a new event.
//
// It waits for the protocol's current step, so Rings must not call it.
func (n *Node) Vouches(log string) bool { return n.Alone || n.VouchesEach([]string{log})[0] }

// VouchesEach is Vouches for each log. It waits for the protocol only once.
func (n *Node) VouchesEach(logs []string) []bool {
	if n.Alone {
		return slices.Repeat([]bool{true}, len(logs))
	}
	verdicts, witnesses := make([]bool, len(logs)), make([]string, len(logs))
	n.relayMu.Lock()
	if !n.running {
		n.relayMu.Unlock()
		return verdicts
	}
	for i, log := range logs {
		witnesses[i], verdicts[i] = n.relay.Vouches(log)
		verdicts[i] = verdicts[i] && !n.derivesFromStale(log)
	}
	hasPeers := n.relay.Reached() > 1
	n.relayMu.Unlock()

	prompt := map[string]bool{}
	for i, witness := range witnesses {
		needsLink := verdicts[i] && (witness != "" || hasPeers)
		if !needsLink {
			continue
		}
		if _, isKnown := prompt[witness]; !isKnown {
			prompt[witness] = n.links.isPrompt(witness)
		}
		verdicts[i] = prompt[witness]
	}
	return verdicts
}

// isPrompt reports whether the link to a relay delivers without delay; for "", whether any link does. A
// link with an edge only has to exist: it serves followers, whose lag the protocol limits.
func (ls *Links) isPrompt(name string) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if name != "" {
		p := ls.peers[name]
		return p != nil && p.link != nil && (p.link.wire.route.hasEdge() || p.link.isPrompt())
	}
	for _, p := range ls.peers {
		if p.link != nil && p.link.isPrompt() {
			return true
		}
	}
	return false
}

// maxPromptRoundTrip is the longest round trip of a link that vouches. A ping waits behind the messages
// that were queued before it, so a longer one shows a backlog.
const maxPromptRoundTrip = 2 * time.Second

// pingTimes are when a link's pings were read, as durations since it began.
type pingTimes struct {
	last atomic.Int64
	// trusted is when pings count again after a silence. Those that are read right after it may have
	// waited in the socket while this process was stopped.
	trusted atomic.Int64
}

// notePing is called by the link's reader.
func (l *link) notePing() {
	now := time.Since(l.began)
	if now-time.Duration(l.pings.last.Load()) > maxSilence {
		l.pings.trusted.Store(int64(now + pingEvery))
	}
	l.pings.last.Store(int64(now))
}

func (l *link) isPrompt() bool {
	last := time.Duration(l.pings.last.Load())
	isRecent := time.Since(l.began)-last <= maxSilence
	isTrusted := last >= time.Duration(l.pings.trusted.Load())
	return isRecent && isTrusted && time.Duration(l.delay.Load()) <= maxPromptRoundTrip
}

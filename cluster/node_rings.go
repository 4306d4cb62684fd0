package cluster

import (
	"strings"
	"time"

	"freshet/cluster/agree"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

// Rings is the relay's side of package cluster: it is told what happens in the logs of topics. Calls come one at a time, in order. They
// must not block, or call methods of Node that wait.
//
// Only the Node appends to a log and trims it. The log may have grown since a call was decided.
type Rings interface {
	// LogOpened says that a topic's log is complete here. Subscribers are served from now on.
	LogOpened(topic string, log *ringbuf.Ring)
	// LogGrew says that events have become visible in a topic's log, which may not be complete yet.
	LogGrew(topic string, log *ringbuf.Ring, by ringbuf.Growth)
	// LogTrimmed says that events were evicted because of Node.Trim.
	LogTrimmed(topic string)
	// LogReplaced replaces a topic's log after a partition. route returns where a subscriber goes on, for its place in the old log; it may
	// be called at any time, and once for all subscribers at one place.
	LogReplaced(topic string, log *ringbuf.Ring, by ringbuf.Growth, route func(ringbuf.Place) ringbuf.Route)
	// LogMerged says that events from the other side of a partition were added to a topic's log. A subscriber whose place has a Lost part
	// goes on where route says.
	LogMerged(topic string, route func(ringbuf.Place) ringbuf.Route)
	// LogEnded says that a topic has ended. Unless it was erased, events from the other side of a partition may still become visible.
	LogEnded(topic string, erased bool)
	// LogForgotten says that this relay no longer keeps a topic's log.
	LogForgotten(topic string)
}

// mergeObserver is an optional part of Rings.
type mergeObserver interface {
	// LogMergedUpTo says that the event at seq also stood on a lost branch. If that is known when the event becomes visible, the call
	// precedes its LogGrew or LogReplaced.
	LogMergedUpTo(topic string, seq uint64)
}

// restatementObserver is another optional part of Rings.
type restatementObserver interface {
	// LogRestated precedes the LogGrew of a value that a merge has restated. That may be all that it appends.
	LogRestated(topic string)
}

// backfillObserver is an optional part of Rings. Without it, an edge copies a whole log before it opens it.
type backfillObserver interface {
	// LogLacksOlder precedes the LogOpened of a log whose older events are still to come.
	LogLacksOlder(topic string)
	// LogBackfilled ends that. The new log has all events of the present one, at the same positions; nil: no
	// older events will come.
	LogBackfilled(topic string, log *ringbuf.Ring)
}

// deferralObserver is an optional part of Rings.
type deferralObserver interface {
	// LogDeferred says whether an open log may be outdated, because it awaits its repair. Open ends that soon.
	LogDeferred(topic string, isWaiting bool)
}

// isDerived reports whether a view or a feed derives a log's events from its state. IsDerived is an optional part
// of Rings and of Sources.
func (n *Node) isDerived(log string) bool { return n.isViewOutput(log) || derives(n.Sources, log) }

func (n *Node) isViewOutput(log string) bool { return derives(n.Rings, log) }

func derives(part any, log string) bool {
	writer, ok := part.(interface{ IsDerived(topic string) bool })
	return ok && writer.IsDerived(sse.TopicOfLog(log))
}

func (n *Node) tellDeferred(d agree.Deferred) {
	if observer, ok := n.Rings.(deferralObserver); ok && IsTopic(d.Topic) {
		observer.LogDeferred(d.Topic, d.IsWaiting)
	}
}

func (n *Node) tellBackfill(d agree.Backfill) {
	if observer := n.Rings.(backfillObserver); d.IsPending {
		observer.LogLacksOlder(d.Topic)
	} else {
		observer.LogBackfilled(d.Topic, d.Log)
	}
}

// IsTopic reports whether a log is a topic's. The cluster has other logs, too, whose names are KIND:NAME. Their entries go to
// Node.LogHandlers, not to Rings.
func IsTopic(log string) bool { return !strings.Contains(log, ":") }

func (n *Node) show(d agree.Show) {
	if IsTopic(d.Topic) {
		n.reportMerges(d.Topic, newestMerged(d.Entries))
		if observer, ok := n.Rings.(restatementObserver); ok && hasRestatement(d.Entries) {
			observer.LogRestated(d.Topic)
		}
		n.Rings.LogGrew(d.Topic, d.Log, growth(d.Entries))
	} else {
		n.handleLog(d.Topic, d.Entries)
	}
}

func (n *Node) replace(d agree.Replace) {
	if IsTopic(d.Topic) {
		n.reportMerges(d.Topic, newestMerged(d.Entries))
		n.Rings.LogReplaced(d.Topic, d.Log, growth(d.Entries), d.Route)
	} else {
		n.handleLog(d.Topic, d.Entries)
	}
}

func (n *Node) reportMerges(topic string, upTo uint64) {
	if upTo == 0 {
		return
	}
	if observer, ok := n.Rings.(mergeObserver); ok {
		observer.LogMergedUpTo(topic, upTo)
	}
}

// newestMerged returns the sequence of the last entry that also stood on a lost branch; 0 = none.
func newestMerged(entries []agree.Entry) uint64 {
	for i := len(entries) - 1; i >= 0; i-- {
		if len(entries[i].Former) > 0 {
			return entries[i].Seq
		}
	}
	return 0
}

// hasRestatement leaves out removals: expiries look the same, and a reader treats any removal alike.
func hasRestatement(entries []agree.Entry) bool {
	for i := range entries {
		e := &entries[i]
		if e.Merged && len(e.Former) == 0 && ringbuf.HeaderOf(e.Body).Op == ringbuf.OpSet {
			return true
		}
	}
	return false
}

func (n *Node) handleLog(log string, entries []agree.Entry) {
	kind, name, _ := strings.Cut(log, ":")
	if keep := n.LogHandlers[kind]; keep != nil {
		keep(name, entries)
	}
}

func growth(entries []agree.Entry) (g ringbuf.Growth) {
	if len(entries) == 0 {
		return g
	}
	for i := range entries {
		g.Bytes += len(entries[i].Body)
	}
	last := &entries[len(entries)-1]
	g.Head, g.Commit, g.Events = last.Seq, time.UnixMilli(last.Commit), len(entries)
	return g
}

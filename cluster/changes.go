package cluster

import (
	"cmp"
	"log/slog"
	"slices"
	"time"

	"freshet/cluster/agree"
	"freshet/origin/sse"
)

// changes groups what happens to many topics at once, so that an operator gets a line for each event, not for each topic. It is owned by
// the node's loop.
type changes struct {
	log    *slog.Logger
	topics map[change]int // number of topics of each kind, since first
	first  time.Time      // zero: there is nothing to log
	last   time.Time
	latest *ChangeStatus // nil: no topic has changed hands here

	revived      int    // topics that were marked since first, because they come from an old disk
	revivedTopic string // one of them

	delayed  logLimit // of warnings about delayed takeovers
	rejected logLimit // and about rejected copies

	warnedAlone  bool      // logged that topics have no standby because no other relay may own them
	warnedUnsafe bool      // logged that topics lack an owner or a standby for another reason
	warnAfter    time.Time // before this time, topics may lack an owner or a standby
	countAt      time.Time // when to count such topics next; zero: not needed
}

// change is a kind of event: its reason, and the other relay.
type change struct{ reason, peer string }

const (
	gatherQuiet = time.Second      // changes are logged when there was none for this long
	maxGather   = 10 * time.Second // or, in a long drain, this long after the first
	settleTime  = 5 * time.Second  // time that topics may take to get an owner and a standby after the view has changed
	backlogTime = time.Minute      // additional time while there is a backlog
)

func (c *changes) add(now time.Time, n agree.Notice) {
	if n.Name == delayedTakeover && c.delayed.allow(now, delayedTakeover) {
		c.log.Warn("delayed the takeover of a topic that this relay keeps losing", "topic", n.Topic)
	}
	if n.Name == rejectedNotice && c.rejected.allow(now, n.Topic) {
		c.log.Error("rejected an inconsistent copy of a topic", "topic", sse.TopicOfLog(n.Topic), "error", n.Detail)
	}
	if n.Name == string(alone) {
		if !c.warnedAlone && c.countAt.IsZero() {
			c.countAt = now.Add(gatherQuiet)
		}
		return
	}
	if n.Name == revivedNotice {
		c.gather(now)
		c.revived++
		c.revivedTopic = sse.TopicOfLog(n.Topic)
		return
	}
	if changeMessages[n.Name] == [2]string{} || n.Detail == "" { // a new topic had no owner before
		return
	}
	c.gather(now)
	k := change{n.Name, n.Detail}
	c.topics[k]++
	c.latest = &ChangeStatus{Time: now, Reason: k.reason, Peer: k.peer, Topics: c.topics[k]}
}

// revivedNotice names the agree.Notice for a topic from an old disk that the cluster may have forgotten.
const revivedNotice = "revived"

// rejectedNotice names the agree.Notice for a copy of a log that contradicts itself.
const rejectedNotice = "rejected"

// gather notes that there is something to log.
func (c *changes) gather(now time.Time) {
	if c.first.IsZero() {
		c.first, c.topics = now, map[change]int{}
	}
	c.last = now
}

// changeMessages has the log message for each reason, and the name of the attribute that has the other relay.
var changeMessages = map[string][2]string{
	"takeover": {"took over topics", "from"},
	"move":     {"topics moved here", "from"},
	"moved":    {"topics moved", "to"},
	"fenced":   {"gave up topics", "to"},
	"met":      {"gave up topics", "to"},
}

// viewChanged notes that relays came into view, or went.
func (c *changes) viewChanged(now time.Time) {
	c.countAt, c.warnAfter = now.Add(gatherQuiet), now.Add(settleTime)
}

// due returns when logDue must be called; zero: never.
func (c *changes) due() time.Time {
	at := c.countAt
	if !c.first.IsZero() {
		logAt := c.last.Add(gatherQuiet)
		if latest := c.first.Add(maxGather); latest.Before(logAt) {
			logAt = latest
		}
		if at.IsZero() || logAt.Before(at) {
			at = logAt
		}
	}
	return at
}

// logDue logs what is due. count is called if topics are to be counted.
func (c *changes) logDue(now time.Time, count func() agree.Counts) {
	due := c.due()
	if due.IsZero() || now.Before(due) {
		return
	}
	if !c.first.IsZero() && (now.Sub(c.last) >= gatherQuiet || now.Sub(c.first) >= maxGather) {
		c.flush()
	}
	if !c.countAt.IsZero() && !now.Before(c.countAt) {
		c.countAt = time.Time{}
		c.logLacking(now, count())
	}
}

// logLacking logs if topics lack an owner or a standby, and when all have them again.
func (c *changes) logLacking(now time.Time, n agree.Counts) {
	switch {
	case n.Alone > 0 && !c.warnedAlone:
		c.warnedAlone = true
		c.log.Warn("topics have no standby: no other relay may own them", "topics", n.Alone)
	case n.Alone == 0 && c.warnedAlone:
		c.warnedAlone = false
		c.log.Info("another relay may own topics again: they get a standby", "topics", n.Owned)
	}
	switch lack := n.Unsafe+n.Lost > 0; {
	case lack && now.Before(c.warnAfter):
		c.countAt = c.warnAfter
	case lack:
		c.countAt = now.Add(maxGather)
		isUsualBacklog := n.Backlog > 0 && now.Sub(c.warnAfter) < backlogTime
		if !c.warnedUnsafe && !isUsualBacklog {
			c.warnedUnsafe = true
			c.log.Warn("topics lack an owner or a standby", "without_owner", n.Lost, "without_standby", n.Unsafe)
		}
	case c.warnedUnsafe:
		c.warnedUnsafe = false
		if n.Alone == 0 {
			c.log.Info("all topics have an owner and a standby again")
		}
	}
}

// flush logs the changes since first.
func (c *changes) flush() {
	kinds := make([]change, 0, len(c.topics))
	for k := range c.topics {
		kinds = append(kinds, k)
	}
	slices.SortFunc(kinds, func(a, b change) int {
		return cmp.Or(cmp.Compare(a.reason, b.reason), cmp.Compare(a.peer, b.peer))
	})
	for _, k := range kinds {
		words := changeMessages[k.reason]
		c.log.Info(words[0], "topics", c.topics[k], words[1], k.peer)
	}
	if c.revived > 0 {
		c.log.Warn("marked topics from an old disk as partial: the cluster may have ended or erased them meanwhile",
			"topics", c.revived, "example", c.revivedTopic)
	}
	c.first, c.topics, c.revived = time.Time{}, nil, 0
}

package agree

import (
	"cmp"
	"math"
	"time"
)

// Two logs of a topic may have no recent epoch in common, for two reasons:
//
//   - A relay that is alone with a publisher, and does not know the topic, begins a new log. That has a few
//     events, and the others' log may have thousands. The few are merged into the thousands: the other way round,
//     old events would push the new ones out of the ring.
//   - A relay returns after more than recentSpans epochs, and its log is an early stage of the others'.
//
// In both cases the others' log is the senior one, and stays. The verdict can depend on who holds a log, through
// its release or its clock. So a takeover's verdict is final: the owner does not yield to a log that has lost there.

const (
	tagBirth    tag = 70 // of Follow, Enlist, Enlisted and Have
	tagCopyBorn tag = 71 // Copy.born
)

// bornSlack is by how many milliseconds relays may disagree about the beginning of one log.
const bornSlack = 1000

// A birth says how a log began. Releases up to 0.8.0 send none.
type birth struct {
	time  int64  // by which the log existed, Unix milliseconds; 0: unknown
	epoch uint64 // of its first event; 0: unknown
}

func (c *coder) birth(b *birth) {
	c.optionalGroup(tagBirth, *b != birth{}, func(c *coder) {
		c.time(&b.time)
		c.number(&b.epoch)
	})
}

// An outline is what relays tell each other of their logs. Both sides must come to the same verdict, so a
// relay judges its own log by the outline too.
type outline struct {
	spans Lineage // the recent ones
	head  uint64
	birth birth
}

func (m *Follow) outline() outline   { return outline{m.Lineage.recent(), m.Head, m.birth} }
func (m *Enlist) outline() outline   { return outline{m.Lineage.recent(), m.Head, m.birth} }
func (m *Enlisted) outline() outline { return outline{m.Lineage.recent(), m.Head, m.birth} }
func (m *Have) outline() outline     { return outline{m.Lineage.recent(), m.Head, m.birth} }

func (l *Log) outline() outline {
	o := outline{l.spans.recent(), l.head(), birth{time: l.born()}}
	if o.head > 0 && !l.spans.isShortened() {
		o.birth.epoch = l.spans.at(1)
	}
	return o
}

// epochTime returns the latest time at which an epoch can have been drawn, in Unix milliseconds.
func epochTime(epoch uint64) int64 { return int64(epoch>>nonceBits) * 1000 }

// born returns birth.time. The first epoch alone cannot tell it, since that may be ahead of the clock.
func (l *Log) born() int64 {
	if l.blank() {
		return 0
	}
	return min(epochTime(l.spans[0].Epoch), cmp.Or(int64(l.earliest)*1000, math.MaxInt64))
}

// noteExisted notes that the log existed at a time in Unix milliseconds; 0: unknown.
func (l *Log) noteExisted(ms int64) {
	seconds := uint32((ms + 500) / 1000) // not rounded down, which would add up from copy to copy
	if ms > 0 && (l.earliest == 0 || seconds < l.earliest) {
		l.earliest = seconds
	}
}

// isSeniorTo reports whether two logs have no recent epoch in common, and a is the one that stays.
func (a outline) isSeniorTo(b outline, now time.Time) bool {
	if len(a.spans) == 0 || len(b.spans) == 0 || a.head == 0 {
		return false
	}
	if _, shared := common(a.spans, a.head, b.spans, b.head); shared {
		return false
	}
	switch {
	case a.mayContinue(b):
		return true
	case b.mayContinue(a):
		return false
	case a.firstEpoch() < b.firstEpoch():
		return !b.onlySeemsYounger(a, now)
	}
	return a.onlySeemsYounger(b, now)
}

// firstEpoch returns the oldest epoch that is known of a log.
func (a outline) firstEpoch() uint64 {
	if a.spans.isShortened() && a.birth.epoch != 0 {
		return a.birth.epoch
	}
	return a.spans[0].Epoch
}

// onlySeemsYounger reports whether a has begun before b, with an epoch that is ahead of the clock. In all other
// cases the epochs decide, since they do not depend on any relay's clock.
func (a outline) onlySeemsYounger(b outline, now time.Time) bool {
	isAhead := epochTime(a.firstEpoch()) > now.Add(maxLead*time.Second).UnixMilli()
	return isAhead && a.birth.time != 0 && a.birth.time+bornSlack < b.birth.time
}

// mayContinue reports whether a can be a later stage of a log that has none of its recent epochs.
func (a outline) mayContinue(old outline) bool {
	oldest := a.spans[0].Epoch
	isOfOlderRelease := a.birth == birth{} // it would not say if the logs were unrelated
	if isOfOlderRelease || !a.spans.isShortened() || oldest <= old.spans[0].Epoch {
		return false
	}
	oldRoot := old.birth.epoch
	if !old.spans.isShortened() {
		oldRoot = old.spans.at(1)
	}
	isUnrelated := a.birth.epoch != 0 && oldRoot != 0 && a.birth.epoch != oldRoot
	return !isUnrelated && a.head > old.spans.lastBefore(oldest, old.head)
}

// incomparableUpTo returns the last of a topic's events that precede all that a senior log remembers; 0: there
// is none. That log has probably had them, but nothing proves it.
func (r *Relay) incomparableUpTo(t *topic, senior *Copy) uint64 {
	l := t.target()
	if l.blank() || senior.born == 0 || !senior.Lineage.isShortened() {
		return 0
	}
	oldest := senior.Lineage[0]
	upTo := min(l.spans.lastBefore(oldest.Epoch, l.head()), oldest.First-1)

	// If the senior's epochs are ahead of the clock, those that this relay drew alone look old too.
	knowsItsAge := !l.spans.isShortened() && l.born() == epochTime(l.spans[0].Epoch)
	if knowsItsAge && l.born() > senior.born+bornSlack {
		return 0
	}
	isAhead := epochTime(oldest.Epoch) > r.clock.UnixMilli()
	last := l.spans[l.spans.index(l.head())]
	if isAhead && drawer(last.Epoch) == drawer(uint64(r.nonceFor(t))) {
		return min(upTo, last.First-1)
	}
	return upTo
}

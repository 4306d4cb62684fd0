package agree

import (
	"maps"
	"slices"
)

// A damaged log (history_loss.go) can be repaired until it has an owner. Then its gaps are final.

// awaitsRepair reports whether a damaged log waits for more relays, which may have an intact copy. So
// does a log in doubt (absence.go), since they may remember the time of the absence.
// The wait ends once any reachable relay is ready, so that it never blocks a running cluster.
func (r *Relay) awaitsRepair(t *topic) bool {
	isRepairable := t.damage != nil && !isInternal(t.name) || r.inDoubt(t)
	return isRepairable && r.mostReached < r.cfg.Expect && r.isColdStart()
}

// isColdStart reports whether no reachable relay is ready yet, so all logs were read from disk.
func (r *Relay) isColdStart() bool {
	return !slices.ContainsFunc(r.members(false), func(m Member) bool { return m.State == Ready })
}

// sameLogAt returns a relay whose log has the same positions as this candidate's; empty: none.
func (t *topic) sameLogAt() string {
	l := t.target()
	for _, name := range slices.Sorted(maps.Keys(t.cand.answers)) {
		a := t.cand.answers[name]
		shared, _ := common(l.spans, l.head(), a.Lineage, a.Head)
		if shared == l.head() && shared == a.Head {
			return name
		}
	}
	return ""
}

// inheritHoles lets a candidate repair the holes of a copy that it has pulled, like those of its own disk. It
// reports whether there are any. At a cold start, the candidate is whichever relay joins first.
func (r *Relay) inheritHoles(t *topic, c *Copy) bool {
	if t.damage != nil || !r.isColdStart() || !hasLoss(c.Entries) {
		return false
	}
	t.damage = &damage{holed: t.target()}
	return true
}

// repairsNothing reports whether a copy that was pulled to fill holes has holes too, and no more events.
func (t *topic) repairsNothing(from string, c *Copy) bool {
	if !t.holed() || from != t.sameLogAt() || c.Ended != 0 {
		return false
	}
	l := t.target()
	return hasLoss(c.Entries) && countIntact(c.Entries) <= countIntact(l.after(l.base, l.head()))
}

func hasLoss(entries []Entry) bool { return countIntact(entries) < len(entries) }

func countIntact(entries []Entry) int {
	n := 0
	for i := range entries {
		if !entries[i].isLoss() {
			n++
		}
	}
	return n
}

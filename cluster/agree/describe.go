package agree

import (
	"maps"
	"slices"
	"time"
)

// Description is what a relay knows of a topic. Operators see it.
type Description struct {
	Role      string   // follower, standby, candidate, owner, sealed
	Owner     string   // as far as this relay knows
	Standby   string   // at the owner only; empty: none, or not yet
	Alone     bool     // at the owner: no other relay may own the topic
	Parent    string   // at a follower
	Followers []string // relays that follow from here
	Epoch     uint64   // of the owner
	Oldest    Position // of what is kept
	Head      Position // newest visible
	Ended     bool     // nothing is published any more
	Tail      uint64   // entries that are not committed yet
	Lineage   Lineage
	Lost      []Branch
	Merging   int // events of a lost branch that have no place in the owner's log yet

	Behind time.Duration // the topic's lag, if that is too long to vouch for the log; else 0
}

// Describe returns what is known of a topic; false: nothing.
func (r *Relay) Describe(name string) (Description, bool) {
	t := r.topics[name]
	if t == nil {
		return Description{}, false
	}
	l := t.target()
	d := Description{
		Role: t.role.String(), Owner: t.knownOwner, Epoch: t.knownEpoch, Parent: t.up.parent,
		Followers: slices.Sorted(maps.Keys(t.children)),
		Head:      l.position(l.visible), Tail: l.head() - l.visible,
		Lineage: slices.Clone(l.spans), Lost: slices.Clone(l.lost), Merging: len(t.unmerged), Ended: l.ended != 0,
	}
	if lag := r.lagOf(t); lag > maxLag {
		d.Behind = lag
	}
	if l.visible > l.base {
		d.Oldest = l.position(l.base + 1)
	}
	switch t.role {
	case owner, sealed:
		d.Owner, d.Epoch, d.Alone = r.cfg.Name, t.own.epoch, t.own.alone
		if t.own.synced {
			d.Standby = t.own.standby
		}
	case standby:
		d.Owner, d.Standby, d.Epoch = t.standby.owner, r.cfg.Name, t.standby.epoch
	}
	return d, true
}

// Counts says how many topics a relay holds, and what it is to them.
type Counts struct {
	Topics  int `json:"held"`
	Owned   int `json:"owned"`
	Standby int `json:"standby"`
	Alone   int `json:"alone"`           // of those owned: no other relay may own them
	Unsafe  int `json:"without_standby"` // of those owned: no standby has the complete copy yet
	Lost    int `json:"without_owner"`   // of those not owned: the owner is gone or not found yet
	Backlog int `json:"backlog"`         // they wait for their turn to get an owner or a standby, or to move
}

// waiting returns how many topics lack an owner or a standby, and will soon have both.
func (c Counts) waiting() int { return c.Unsafe + c.Lost }

// countUnsafe is like Counts.waiting, but at least the number of topics that are not reviewed yet.
func (r *Relay) countUnsafe() int { return max(r.Count().waiting(), r.list.unreviewed) }

// KeysRemembered returns how many publishers' keys are remembered for topics that are owned here; see Config.Keys.
func (r *Relay) KeysRemembered() int { return r.keys }

// Count counts the topics held here. An empty topic cannot lose anything, so it lacks neither owner nor standby.
func (r *Relay) Count() Counts {
	var c Counts
	r.CountSome(&c, len(r.list.all), len(r.list.all))
	return c
}

// CountSome is Count in steps. It adds at most so many topics to c, and returns how many are left for the next
// call. For the first call, left is math.MaxInt. A topic that is dropped between two calls can make another one count
// twice, but none is missed that is held throughout.
func (r *Relay) CountSome(c *Counts, left, most int) int {
	topics, rest := r.list.some(left, most)
	c.Topics += len(topics)
	c.Backlog = r.turns.waiting
	for _, t := range topics {
		empty := t.target().head() == 0
		switch t.role {
		case owner, sealed:
			c.Owned++
			switch {
			case empty:
			case t.own.alone:
				c.Alone++
			case !t.safe():
				c.Unsafe++
			}
		case standby:
			c.Standby++
			if !empty && (!t.standby.synced || !r.reachable(t.standby.owner)) {
				c.Lost++
			}
		case follower:
			if !empty && !t.up.live {
				c.Lost++
			}
		case candidate:
			if !empty {
				c.Lost++
			}
		}
	}
	return rest
}

// Topics lists the topics held here.
func (r *Relay) Topics() []string { return slices.Sorted(maps.Keys(r.topics)) }

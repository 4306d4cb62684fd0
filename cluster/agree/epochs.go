package agree

import (
	"time"

	"github.com/cespare/xxhash/v2"
)

// An epoch is a count and a nonce. The count is the Unix time, unless that would not exceed the topic's
// earlier epochs. Each topic counts by itself, so that many topics do not push the counts ahead of the clock.
//
// Releases up to 0.8.0 have one counter for all topics, and their epochs can be years ahead. They also take the
// log with the lower first epoch for the older one. So a log that is begun during a partition needs an epoch
// above those of all logs that may exist on the other side. The floor provides that.
const (
	// maxLead is how many seconds a count may be above the floor before the floor follows it.
	maxLead = 60
	// An empty topic whose count leads by more than restLead seconds is kept for restFor. Otherwise each
	// visit would draw an epoch.
	restLead = takeoverBurst
	restFor  = 2 * time.Second
	// maxCounters bounds the topics with a counter. Beyond it, the floor rises.
	maxCounters = 8192
)

// epochCounters has an upper bound for the counts that this relay has seen of each topic, also of dropped ones.
type epochCounters struct {
	floor   uint64           // the bound of each topic without a lead; it follows the clock
	highest uint64           // of all topics
	leads   map[uint32]uint8 // by salt, how far a count is above the floor
}

// saltOf returns what sets a topic's nonce apart. Topics with the same salt share a counter, so a process
// never draws one epoch for two topics.
func saltOf(name string) uint32 { return uint32(xxhash.Sum64String(name) % (1 << nonceBits)) }

// see notes a count at a Unix time.
func (c *epochCounters) see(salt uint32, count, now uint64) {
	c.highest = max(c.highest, count)
	c.raiseFloor(max(now, 1) - 1)
	if count > c.floor+maxLead {
		c.raiseFloor(count)
	}
	if count > c.count(salt) {
		put(&c.leads, salt, uint8(count-c.floor))
	}
	if len(c.leads) < maxCounters {
		return
	}
	for len(c.leads) > maxCounters/2 {
		c.raiseFloor(c.floor + 1)
	}
}

func (c *epochCounters) count(salt uint32) uint64 { return c.floor + uint64(c.leads[salt]) }

func (c *epochCounters) raiseFloor(count uint64) {
	if count <= c.floor {
		return
	}
	rise, leads := count-c.floor, c.leads
	c.floor, c.leads = count, nil
	for salt, lead := range leads {
		if uint64(lead) > rise {
			put(&c.leads, salt, lead-uint8(rise))
		}
	}
}

func (r *Relay) unixTime() uint64 { return uint64(max(r.clock.Unix(), 0)) }

// nonceFor returns the part of a topic's epochs that says that this process drew them.
func (r *Relay) nonceFor(t *topic) uint32 { return r.cfg.Nonce + saltOf(t.name) }

// drawEpoch returns an epoch above all that this relay has seen of a topic.
func (r *Relay) drawEpoch(t *topic) uint64 {
	seen := max(r.epochs.count(saltOf(t.name))<<nonceBits, t.target().spans.newest())
	epoch := nextEpoch(seen, r.clock.Unix(), r.nonceFor(t))
	r.sawEpoch(t, epoch)
	return epoch
}

func (r *Relay) sawEpoch(t *topic, epoch uint64) {
	if count := epoch >> nonceBits; count > r.epochs.floor {
		r.epochs.see(saltOf(t.name), count, r.unixTime())
	}
}

// expectPartition puts later epochs above those of all topics, if the clock will not do so soon.
func (r *Relay) expectPartition() {
	if r.epochs.highest > r.unixTime()+maxLead/2 {
		r.epochs.raiseFloor(r.epochs.highest)
	}
}

// restUntil returns how long an owner keeps an empty topic so that the clock catches up; zero: not at all.
func (r *Relay) restUntil(t *topic) instant {
	if t.own.epoch>>nonceBits <= max(r.epochs.floor, r.unixTime())+restLead {
		return 0
	}
	return t.own.began.Add(restFor)
}

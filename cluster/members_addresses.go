package cluster

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"freshet/cluster/agree"
)

// addressBook remembers where relays were seen. memberlist forgets dead ones after half a minute, but a partition may last longer.
type addressBook struct {
	mu       sync.Mutex // guards lastSeen
	lastSeen map[string]sighting
	now      func() time.Time
}

// A sighting is the last time that a relay was in view at an address.
type sighting struct {
	at   time.Time
	rank int // of the relay's kind; the lowest is looked for first
}

const (
	rankOwner   = iota // it may own topics on the other side of a partition
	rankEdge           // it looks for the owners itself
	rankLeaving        // if it comes back, it usually joins by itself
)

const (
	rememberAddress = 24 * time.Hour
	maxAddresses    = 4096
)

func newAddressBook() *addressBook {
	return &addressBook{lastSeen: map[string]sighting{}, now: time.Now}
}

func (b *addressBook) add(x Member) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, known := b.lastSeen[x.Gossip]; !known && len(b.lastSeen) >= maxAddresses {
		delete(b.lastSeen, slices.MaxFunc(slices.Collect(maps.Keys(b.lastSeen)), b.compare))
	}
	seen := sighting{at: b.now(), rank: rankOwner}
	switch {
	case x.State == agree.Draining:
		seen.rank = rankLeaving
	case x.Role == agree.Edge:
		seen.rank = rankEdge
	}
	b.lastSeen[x.Gossip] = seen
}

// recent lists the addresses that were seen within a day, the most promising first.
func (b *addressBook) recent() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.lastSeen, func(_ string, seen sighting) bool { return b.now().Sub(seen.at) > rememberAddress })
	return slices.SortedFunc(maps.Keys(b.lastSeen), b.compare)
}

// compare orders addresses by rank, and then the latest first. The caller holds mu.
func (b *addressBook) compare(first, second string) int {
	x, y := b.lastSeen[first], b.lastSeen[second]
	return cmp.Or(cmp.Compare(x.rank, y.rank), y.at.Compare(x.at))
}

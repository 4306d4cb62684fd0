package fanout

import (
	"slices"
	"sync"
)

// maxNoted bounds the hashes that wait for a walk. Beyond it, all streams are woken.
const maxNoted = 8192

// A keyIndex finds the filtered streams of a Part by key.
//
// It is an ordered set of (hash, watcher) pairs. A pair takes about 9 bytes whether its key has
// one watcher or a million, and a walk can resume at any pair after the set has changed.
type keyIndex[S any] struct {
	mu       sync.Mutex
	noted    []uint32  // guarded by mu: hashes for the next batch
	prefixes lengthSet // guarded by mu: of all filters

	// Owned by the loop.
	pairs       pairSet
	watchers    []watcher[S]
	free        []uint32    // unused indices of watchers
	prefixUsers map[int]int // number of filters by prefix length
	woken       bool        // noted is to be walked
	batch       []uint32    // hashes that remain to be walked, the last one first
	resume      uint32      // the watcher at which the walk of that hash continues
	round       uint64      // counts batches
}

// A watcher is a stream with a filter.
type watcher[S any] struct {
	group  *Group[S]
	filter *Filter
	round  uint64 // in which it was last marked; once is enough for all keys of a batch
}

func newKeyIndex[S any]() *keyIndex[S] {
	return &keyIndex[S]{pairs: newPairSet()}
}

func pair(hash, watcher uint32) uint64 { return uint64(hash)<<32 | uint64(watcher) }

func (x *keyIndex[S]) noteAll() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.noted = append(x.noted[:0], wakeAll)
}

func (x *keyIndex[S]) noteKey(key []byte) {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case len(x.noted) > 0 && x.noted[0] == wakeAll:
	case len(x.noted) >= maxNoted:
		x.noted = append(x.noted[:0], wakeAll)
	default:
		x.noted = appendHashes(x.noted, key, x.prefixes)
	}
}

// add returns the index of the new watcher.
func (x *keyIndex[S]) add(g *Group[S], filter *Filter) uint32 {
	i := uint32(len(x.watchers))
	if last := len(x.free) - 1; last >= 0 {
		i, x.free = x.free[last], x.free[:last]
	} else {
		x.watchers = append(x.watchers, watcher[S]{})
	}
	x.watchers[i] = watcher[S]{g, filter, x.round}
	for _, hash := range filter.hashes() {
		x.pairs.add(pair(hash, i))
	}
	x.countPrefixes(filter, +1)
	return i
}

func (x *keyIndex[S]) remove(i uint32) (empty bool) {
	filter := x.watchers[i].filter
	for _, hash := range filter.hashes() {
		x.pairs.remove(pair(hash, i))
	}
	x.countPrefixes(filter, -1)
	x.watchers[i] = watcher[S]{}
	x.free = append(x.free, i)
	return x.pairs.isEmpty()
}

func (x *keyIndex[S]) countPrefixes(filter *Filter, delta int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for n := range filter.prefixes.all() {
		if x.prefixUsers == nil {
			x.prefixUsers = make(map[int]int)
		}
		if x.prefixUsers[n] += delta; x.prefixUsers[n] > 0 {
			x.prefixes |= 1 << n
		} else {
			x.prefixes &^= 1 << n
		}
	}
}

func (x *keyIndex[S]) isWalking() bool { return x.woken || len(x.batch) > 0 }

// walk marks the watchers of the noted hashes until it has done about budget steps, and returns
// their number.
func (x *keyIndex[S]) walk(budget int) (steps int) {
	if len(x.batch) == 0 && x.woken {
		x.takeBatch()
	}
	for ; len(x.batch) > 0 && steps < budget; steps++ {
		last := len(x.batch) - 1
		hash, finished := x.batch[last], true
		x.pairs.ascend(pair(hash, x.resume), func(found uint64) bool {
			if uint32(found>>32) != hash {
				return false
			}
			if steps >= budget {
				x.resume, finished = uint32(found), false
				return false
			}
			steps++
			if w := &x.watchers[uint32(found)]; w.round != x.round {
				w.round = x.round
				w.group.mark()
			}
			return true
		})
		if finished {
			x.batch, x.resume = x.batch[:last], 0
		}
	}
	return steps
}

func (x *keyIndex[S]) takeBatch() {
	x.mu.Lock()
	x.batch, x.noted = x.noted, x.batch
	x.mu.Unlock()
	slices.Sort(x.batch)
	x.batch = slices.Compact(x.batch)
	x.woken = false
	x.round++
}

// filter returns the filter of the group's stream, or nil.
func (g *Group[S]) filter() *Filter {
	if !g.filtered {
		return nil
	}
	return g.part.filtered.Load().watchers[g.index].filter
}

package ringbuf

import (
	"maps"
	"slices"
	"sync/atomic"
	"unsafe"

	"github.com/google/btree"
)

// A keyIndex finds the events of a key. It has a record for each key that is in the state, has a
// tombstone, or has an event in the ring.
type keyIndex struct {
	byKey   map[string]*keyed
	sorted  *btree.BTreeG[sortedKey] // for prefixes; nil = not needed yet
	control keyed                    // control events, which every filter selects

	// floor is the newest evicted event of all keys without a record.
	floor uint64

	id        uint64 // unique in the process, so that a KeyFilter needs no pointer to the index
	additions uint64 // how many records were ever added
	keyBytes  int
	peak      int // most records since byKey was made
}

// keyed is the record of one key. Its numbers are sequences.
type keyed struct {
	newest    uint64
	evicted   uint64 // no later event of the key is evicted
	forgotten bool   // the record has left the index
	slot      int32  // of its value or tombstone in state.order; noSlot = it has neither
	key       string
	earlier   []uint64 // its events in the ring before newest, ascending
}

type sortedKey struct {
	key    string
	record *keyed
}

const noSlot = -1

// sortFrom is the size from which an index is kept sorted before anybody asks for a prefix.
// Sorting a larger one on demand would stall the writer.
const sortFrom = 8192

var indexIDs atomic.Uint64

// record finds or adds the record of a key.
func (x *keyIndex) record(key []byte) *keyed {
	if k := x.byKey[string(key)]; k != nil {
		return k
	}
	if x.byKey == nil {
		x.byKey = map[string]*keyed{}
	}
	k := &keyed{key: string(key), slot: noSlot, newest: x.floor, evicted: x.floor}
	x.byKey[k.key] = k
	x.additions++
	x.keyBytes += len(key)
	x.peak = max(x.peak, len(x.byKey))
	if x.sorted != nil {
		x.sorted.ReplaceOrInsert(sortedKey{k.key, k})
	} else if len(x.byKey) >= sortFrom {
		x.sort()
	}
	return k
}

// forgetUnused removes a record that has no event left.
func (x *keyIndex) forgetUnused(k *keyed) {
	if k.slot != noSlot || k.newest > k.evicted || k == &x.control || k.forgotten {
		return
	}
	k.forgotten = true
	x.floor = max(x.floor, k.evicted)
	x.keyBytes -= len(k.key)
	delete(x.byKey, k.key)
	if x.sorted != nil {
		x.sorted.Delete(sortedKey{key: k.key})
	}
}

func (x *keyIndex) sort() {
	if x.sorted != nil {
		return
	}
	x.sorted = btree.NewG(16, func(a, b sortedKey) bool { return a.key < b.key })
	for key, k := range x.byKey {
		x.sorted.ReplaceOrInsert(sortedKey{key, k})
	}
}

// shrink frees the memory of deleted records, which a map keeps.
func (x *keyIndex) shrink() {
	if n := len(x.byKey); n == 0 {
		x.byKey, x.peak = nil, 0
	} else if n < x.peak/4 {
		x.byKey, x.peak = maps.Collect(maps.All(x.byKey)), n
	}
}

func (x *keyIndex) footprint() int {
	const smallestMap, perMapEntry, perTreeEntry = 256, 44, 44 // bytes, at average load
	n := x.keyBytes + len(x.byKey)*int(unsafe.Sizeof(keyed{}))
	if x.byKey != nil {
		n += max(smallestMap, x.peak*perMapEntry)
	}
	if x.peak >= sortFrom {
		n += len(x.byKey) * perTreeEntry
	}
	return n
}

// appended adds the key's next event.
func (k *keyed) appended(seq uint64) {
	if k.newest > k.evicted {
		k.earlier = append(k.earlier, k.newest)
	}
	k.newest = seq
}

// evict removes the key's oldest event in the ring.
func (k *keyed) evict(seq uint64) {
	const short = 16
	switch k.evicted = seq; {
	case len(k.earlier) == 0:
		k.earlier = nil
	case len(k.earlier) == short && cap(k.earlier) != 2*short: // leave the array of a key that was busy
		k.earlier = append(make([]uint64, 0, 2*short), k.earlier[1:]...)
	case len(k.earlier) <= short: // in place, so that the next event allocates nothing
		k.earlier = k.earlier[:copy(k.earlier, k.earlier[1:])]
	default:
		k.earlier = k.earlier[1:]
	}
}

// newestUpTo returns the key's newest event up to seq, or an upper bound of it.
func (k *keyed) newestUpTo(seq uint64) uint64 {
	if k.newest <= seq {
		return k.newest
	}
	if i, _ := slices.BinarySearch(k.earlier, seq+1); i > 0 {
		return k.earlier[i-1]
	}
	return min(k.evicted, seq)
}

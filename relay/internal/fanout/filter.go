package fanout

import (
	"hash/maphash"
	"iter"
	"math/bits"
	"slices"
)

// A Filter selects the keys that wake a stream. It is immutable. It holds only hashes, so now and
// then it matches a key that it was not given.
type Filter struct {
	hashes   []uint32 // sorted
	prefixes lengthSet
}

// A lengthSet has bit n set if there is a prefix of n bytes.
type lengthSet uint64

const (
	maxPrefix = 63 // bytes; longer prefixes are truncated
	wakeAll   = 0  // the hash that every filter has
)

// The seeds are random, so clients cannot choose keys that collide.
var keySeed, prefixSeed = maphash.MakeSeed(), maphash.MakeSeed()

// NewFilter returns a filter that matches these keys, and all keys with one of these prefixes.
func NewFilter(keys, prefixes []string) *Filter {
	f := &Filter{hashes: append(make([]uint32, 0, 1+len(keys)+len(prefixes)), wakeAll)}
	for _, key := range keys {
		f.hashes = append(f.hashes, uint32(maphash.String(keySeed, key)))
	}
	for _, prefix := range prefixes {
		prefix = prefix[:min(len(prefix), maxPrefix)]
		f.hashes = append(f.hashes, uint32(maphash.String(prefixSeed, prefix)))
		f.prefixes |= 1 << len(prefix)
	}
	slices.Sort(f.hashes)
	f.hashes = slices.Compact(f.hashes)
	return f
}

// FilterOf returns the filter of a push.Body, or nil if every event wakes it.
func FilterOf(body any) *Filter {
	if filtered, ok := body.(interface{ WakeFilter() *Filter }); ok {
		return filtered.WakeFilter()
	}
	return nil
}

// Matches reports whether an event with that key wakes the stream. A nil filter matches all events.
func (f *Filter) Matches(key []byte) bool {
	if f == nil {
		return true
	}
	var buffer [8]uint32
	for _, hash := range appendHashes(buffer[:0], key, f.prefixes) {
		if _, found := slices.BinarySearch(f.hashes, hash); found {
			return true
		}
	}
	return false
}

// appendHashes appends the hashes under which filters may list key.
func appendHashes(hashes []uint32, key []byte, prefixes lengthSet) []uint32 {
	if len(key) == 0 {
		return hashes
	}
	for n := range prefixes.all() {
		if n <= len(key) {
			hashes = append(hashes, uint32(maphash.Bytes(prefixSeed, key[:n])))
		}
	}
	return append(hashes, uint32(maphash.Bytes(keySeed, key)))
}

func (s lengthSet) all() iter.Seq[int] {
	return func(yield func(int) bool) {
		for rest := uint64(s); rest != 0 && yield(bits.TrailingZeros64(rest)); {
			rest &= rest - 1
		}
	}
}

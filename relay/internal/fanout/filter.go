package fanout

import (
	"hash/maphash"
	"iter"
	"math/bits"

	"freshet/ringbuf"
)

// A Filter selects the keys that wake a stream. It is immutable. Engines index it by
// hashes, so now and then another key wakes the stream, too.
type Filter struct {
	keys     *ringbuf.KeySet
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
	return FilterFor(ringbuf.NewKeySet(keys, prefixes))
}

// FilterFor returns a filter that shares the memory of a set; nil if that is nil.
func FilterFor(keys *ringbuf.KeySet) *Filter {
	if keys == nil {
		return nil
	}
	f := &Filter{keys: keys}
	for prefix := range keys.Prefixes() {
		f.prefixes |= 1 << min(len(prefix), maxPrefix)
	}
	return f
}

// hashes returns the hashes under which the filter is listed. They may repeat.
func (f *Filter) hashes() []uint32 {
	hashes := append(make([]uint32, 0, 1+f.keys.Len()), wakeAll)
	for key := range f.keys.Keys() {
		hashes = append(hashes, uint32(maphash.String(keySeed, key)))
	}
	for prefix := range f.keys.Prefixes() {
		hashes = append(hashes, uint32(maphash.String(prefixSeed, prefix[:min(len(prefix), maxPrefix)])))
	}
	return hashes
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
	return f == nil || f.keys.Has(key)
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

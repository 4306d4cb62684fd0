package ringbuf

import (
	"iter"
	"math"
	"slices"
	"strings"
)

// A KeySet is a set of keys and of key prefixes. It never changes.
type KeySet struct {
	text  string   // the sorted keys, then the sorted prefixes
	ends  []uint16 // end offsets in text: the low 16 bits of each, then the high 16 bits if isWide
	exact int      // how many are keys
	named *KeySet  // see Named; nil = no prefix covers a key that was parsed
}

// NewKeySet returns the set of the exact keys and of all keys that have one of the prefixes. It
// keeps no reference to its arguments.
func NewKeySet(exact, prefixes []string) *KeySet {
	// Whatever a prefix covers is left out, so that each key matches once.
	var shortest []string
	for _, p := range slices.Sorted(slices.Values(prefixes)) {
		if n := len(shortest); n == 0 || !strings.HasPrefix(p, shortest[n-1]) {
			shortest = append(shortest, p)
		}
	}
	covered := packKeys(nil, shortest)
	exact = slices.Compact(slices.Sorted(slices.Values(exact)))
	return packKeys(slices.DeleteFunc(exact, func(key string) bool { return has(covered, key) }), shortest)
}

func packKeys(exact, prefixes []string) *KeySet {
	s := &KeySet{ends: make([]uint16, 0, len(exact)+len(prefixes)), exact: len(exact)}
	var text []byte
	var upper []uint16
	for _, item := range slices.Concat(exact, prefixes) {
		text = append(text, item...)
		s.ends, upper = append(s.ends, uint16(len(text))), append(upper, uint16(len(text)>>16))
	}
	if s.text = string(text); s.isWide() {
		s.ends = slices.Concat(s.ends, upper)
	}
	return s
}

// Union returns the keys that any of the sets has. As in a filter, nil stands for no restriction.
func Union(sets ...*KeySet) *KeySet {
	if slices.Contains(sets, nil) {
		return nil
	}
	if sets = slices.Compact(slices.Clone(sets)); len(sets) == 1 {
		return sets[0]
	}
	var exact, prefixes []string
	for _, s := range sets {
		exact, prefixes = slices.AppendSeq(exact, s.Keys()), slices.AppendSeq(prefixes, s.Prefixes())
	}
	return NewKeySet(exact, prefixes)
}

// Intersect returns the keys that both sets have, or s if other is nil.
func (s *KeySet) Intersect(other *KeySet) *KeySet {
	if other == nil {
		return s
	}
	var exact, prefixes []string
	for _, pair := range [][2]*KeySet{{s, other}, {other, s}} {
		for key := range pair[0].Keys() {
			if has(pair[1], key) {
				exact = append(exact, key)
			}
		}
		for prefix := range pair[0].Prefixes() {
			if _, covered := prefixOf(pair[1], prefix); covered {
				prefixes = append(prefixes, prefix)
			}
		}
	}
	return NewKeySet(exact, prefixes)
}

// Equal reports whether two sets have the same keys. Either can be nil.
func (s *KeySet) Equal(other *KeySet) bool {
	return s == other || s != nil && other != nil && s.text == other.text && s.exact == other.exact && slices.Equal(s.ends, other.ends)
}

// Bytes returns the total length of the keys and prefixes.
func (s *KeySet) Bytes() int { return len(s.text) }

// Len returns the number of keys and prefixes.
func (s *KeySet) Len() int {
	if s.isWide() {
		return len(s.ends) / 2
	}
	return len(s.ends)
}

func (s *KeySet) isWide() bool { return len(s.text) > math.MaxUint16 }

func (s *KeySet) end(i int) int {
	if s.isWide() {
		return int(s.ends[i]) | int(s.ends[s.Len()+i])<<16
	}
	return int(s.ends[i])
}

// Keys returns the exact keys that no prefix covers, sorted.
func (s *KeySet) Keys() iter.Seq[string] { return s.items(0, s.exact) }

// Named returns the set's keys without its prefixes: the set itself if it has none. For a result of
// ParseKeys, that includes the listed keys which a prefix covers.
func (s *KeySet) Named() *KeySet {
	switch {
	case !s.hasPrefixes():
		return s
	case s.named != nil:
		return s.named
	}
	return packKeys(slices.Collect(s.Keys()), nil)
}

// Prefixes returns the prefixes that no shorter one covers, sorted.
func (s *KeySet) Prefixes() iter.Seq[string] { return s.items(s.exact, s.Len()) }

// Has reports whether the set has the key. No set has the empty key.
func (s *KeySet) Has(key []byte) bool { return has(s, key) }

func has[T string | []byte](s *KeySet, key T) bool {
	if len(key) == 0 {
		return false
	}
	if i := firstAbove(s, 0, s.exact, key); i > 0 && s.item(i-1) == string(key) {
		return true
	}
	_, ok := prefixOf(s, key)
	return ok
}

// prefixOf returns the prefix of the set that the key has.
func prefixOf[T string | []byte](s *KeySet, key T) (prefix string, ok bool) {
	if i := firstAbove(s, s.exact, s.Len(), key); i > s.exact && hasPrefix(key, s.item(i-1)) {
		return s.item(i - 1), true
	}
	return "", false
}

// firstAbove returns the first item in [lo, hi) that sorts after key, or hi.
func firstAbove[T string | []byte](s *KeySet, lo, hi int, key T) int {
	for lo < hi {
		if mid := (lo + hi) / 2; s.item(mid) <= string(key) {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo
}

func (s *KeySet) hasPrefixes() bool { return s.exact < s.Len() }

func (s *KeySet) item(i int) string {
	if i == 0 {
		return s.text[:s.end(0)]
	}
	return s.text[s.end(i-1):s.end(i)]
}

func (s *KeySet) items(from, to int) iter.Seq[string] {
	return func(yield func(string) bool) {
		for i := from; i < to && yield(s.item(i)); i++ {
		}
	}
}

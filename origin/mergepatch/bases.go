package mergepatch

import (
	"iter"
	"maps"
)

// baseOverhead is what Bases.Bytes counts for each key, beside its name and value.
const baseOverhead = 128

// A Base is the value of a key, to which the key's next patch applies.
type Base struct {
	Data     []byte // nil = the key was removed, or if Outdated, its value is unknown
	Outdated bool   // it is older than a gap, so patches may be missing
	KeyOnly  bool   // it is Outdated, but that casts no doubt on unknown keys
	Object   bool   // Data is known to satisfy IsObject
}

// A Verdict says whether a patch that is applied to a key's base yields the key's true value.
type Verdict uint8

// The verdicts of Bases.Judge.
const (
	Reliable Verdict = iota // the key has a current value, or is new
	Outdated                // its value is older than a gap
	Lost                    // it is unknown, and the state has lost keys
	Doubtful                // it is unknown, and may have been created during a gap
)

// Bases has the values of one topic's keys. Feeds and views fill it from the topic's state, and keep
// it up to date with what they publish. The zero value is an empty, complete state.
type Bases struct {
	LostKeys bool // the state has lost keys
	Gapped   bool // events are missing, whether or not a value here is outdated

	values   map[string]Base
	bytes    int
	outdated int // how many values are outdated
}

// Get returns a key's base. A removed key may be found, with nil Data.
func (b *Bases) Get(key string) (base Base, found bool) {
	base, found = b.values[key]
	return base, found
}

// Set replaces a key's base. The zero Base removes the key.
func (b *Bases) Set(key string, base Base) {
	if old, found := b.values[key]; found {
		b.count(key, old, -1)
	}
	// While unknown keys are suspect, a removal is remembered: it proves that the key is new.
	if base.Data == nil && !base.Outdated && b.judgeUnknown() == Reliable {
		delete(b.values, key)
		return
	}
	if b.values == nil {
		b.values = map[string]Base{}
	}
	b.values[key] = base
	b.count(key, base, +1)
}

func (b *Bases) count(key string, base Base, sign int) {
	b.bytes += sign * (len(key) + baseOverhead + cap(base.Data))
	if base.Outdated && !base.KeyOnly && base.Data != nil {
		b.outdated += sign
	}
}

// Judge says how far a key's base can be trusted.
func (b *Bases) Judge(key string) Verdict {
	switch base, found := b.values[key]; {
	case !found:
		return b.judgeUnknown()
	case base.Outdated:
		return Outdated
	}
	return Reliable
}

func (b *Bases) judgeUnknown() Verdict {
	switch {
	case b.LostKeys:
		return Lost
	case b.Gapped || b.outdated > 0:
		return Doubtful
	}
	return Reliable
}

// Keys yields the keys that Get finds, in no order. The caller may Set them meanwhile.
func (b *Bases) Keys() iter.Seq[string] { return maps.Keys(b.values) }

// Bytes returns about how much memory the values take.
func (b *Bases) Bytes() int { return b.bytes }

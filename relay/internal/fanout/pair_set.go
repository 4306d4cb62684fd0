package fanout

import (
	"slices"

	"github.com/google/btree"
)

// A pairSet is an ordered set of numbers. It keeps them in sorted chunks without spare capacity,
// which takes about 9 bytes for each; as items of the B-tree itself they would take 14.
type pairSet struct {
	chunks *btree.BTreeG[*chunk]
	probe  chunk // for searches, so that they do not allocate
}

// A chunk has the numbers from its floor up to that of the next one. It is never empty.
type chunk struct {
	floor uint64
	pairs []uint64
}

const maxChunk = 256

// freeNodes is shared, because a list for each tree would outweigh a small set.
var freeNodes = btree.NewFreeListG[*chunk](btree.DefaultFreeListSize)

func newPairSet() pairSet {
	const degree = 16
	return pairSet{chunks: btree.NewWithFreeListG(degree, func(a, b *chunk) bool { return a.floor < b.floor }, freeNodes)}
}

func (s *pairSet) isEmpty() bool { return s.chunks.Len() == 0 }

// find returns where p is or belongs. The chunk is nil if p is below all floors.
func (s *pairSet) find(p uint64) (c *chunk, i int, found bool) {
	s.probe.floor = p
	s.chunks.DescendLessOrEqual(&s.probe, func(at *chunk) bool {
		c = at
		i, found = slices.BinarySearch(c.pairs, p)
		return false
	})
	return c, i, found
}

func (s *pairSet) add(p uint64) {
	c, i, found := s.find(p)
	switch {
	case found:
	case c == nil:
		s.chunks.ReplaceOrInsert(&chunk{pairs: []uint64{p}})
	case len(c.pairs) == maxChunk:
		upper := slices.Clone(c.pairs[maxChunk/2:])
		c.pairs = slices.Clone(c.pairs[:maxChunk/2])
		s.chunks.ReplaceOrInsert(&chunk{upper[0], upper})
		s.add(p)
	case len(c.pairs) == cap(c.pairs): // grow to the allocator's next size, not to twice the size
		c.pairs = slices.Concat(c.pairs[:i], []uint64{p}, c.pairs[i:])
	default:
		c.pairs = slices.Insert(c.pairs, i, p)
	}
}

func (s *pairSet) remove(p uint64) {
	c, i, found := s.find(p)
	if !found {
		return
	}
	if c.pairs = slices.Delete(c.pairs, i, i+1); len(c.pairs) == 0 {
		s.chunks.Delete(c)
	} else if len(c.pairs) < cap(c.pairs)/2 {
		c.pairs = slices.Clone(c.pairs)
	}
}

// ascend calls visit with the numbers from first on, until it returns false.
func (s *pairSet) ascend(first uint64, visit func(uint64) bool) {
	c, i, _ := s.find(first)
	if c == nil {
		c = &s.probe
	}
	s.chunks.AscendGreaterOrEqual(c, func(c *chunk) bool {
		for _, p := range c.pairs[i:] {
			if !visit(p) {
				return false
			}
		}
		i = 0
		return true
	})
}

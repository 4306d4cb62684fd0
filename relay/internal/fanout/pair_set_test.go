package fanout

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestPairSetAgreesWithAMap(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	s, model := newPairSet(), map[uint64]bool{}
	for round := range 300 {
		from, add := random.Uint64N(3000), random.IntN(2) == 0
		for _, i := range random.Perm(600) { // enough to split and to empty chunks
			if p := from + uint64(i); add {
				s.add(p)
				model[p] = true
			} else {
				s.remove(p)
				delete(model, p)
			}
		}
		first := random.Uint64N(3000)
		var got []uint64
		s.ascend(first, func(p uint64) bool {
			got = append(got, p)
			return len(got) < 700
		})
		want := slices.DeleteFunc(slices.Sorted(maps.Keys(model)), func(p uint64) bool { return p < first })
		if !slices.Equal(got, want[:min(len(want), 700)]) || s.isEmpty() != (len(model) == 0) {
			t.Fatalf("round %d, from %d: got %v, want %v", round, first, got, want)
		}
	}
}

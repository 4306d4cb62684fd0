package h3

import (
	"encoding/binary"
	"math/bits"
	"slices"
	"testing"
)

// serverIDs returns the first ids of a new server's transport.
func serverIDs(t *testing.T, count int) []uint32 {
	t.Helper()
	generator := new(Server).newTransport(nil).ConnectionIDGenerator
	ids := make([]uint32, count)
	for i := range ids {
		id, err := generator.GenerateConnectionID()
		if err != nil || id.Len() != 4 || generator.ConnectionIDLen() != 4 {
			t.Fatalf("got the id %v and %v, want 4 bytes as in all releases", id, err)
		}
		ids[i] = binary.BigEndian.Uint32(id.Bytes())
	}
	return ids
}

// Among so many random ids, 18 pairs would be equal.
func TestConnectionIDsDoNotRepeat(t *testing.T) {
	const count = 400_000
	ids := serverIDs(t, count)
	slices.Sort(ids)
	if distinct := len(slices.Compact(ids)); distinct != count {
		t.Errorf("%d of %d ids are distinct", distinct, count)
	}
}

func TestConnectionIDsLookUnrelated(t *testing.T) {
	const count = 10_000
	ids := serverIDs(t, count+1)
	for name, others := range map[string][]uint32{"the next": ids[1:], "that of another server": serverIDs(t, count)} {
		differing := 0
		for i, other := range others {
			differing += bits.OnesCount32(ids[i] ^ other)
		}
		// The standard deviation is 0.03.
		if mean := float64(differing) / count; mean < 15.5 || mean > 16.5 {
			t.Errorf("an id and %s differ in %.1f of 32 bits, want half", name, mean)
		}
	}
}

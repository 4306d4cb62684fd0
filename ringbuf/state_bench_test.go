package ringbuf

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// BenchmarkAppendKeyed appends batches of 64 events with random keys, within the default limits.
func BenchmarkAppendKeyed(b *testing.B) {
	for _, keys := range []int{50, 1000, 5000} {
		b.Run(fmt.Sprint("keys=", keys), func(b *testing.B) {
			r := New(Limits{Events: 4096, Bytes: 1 << 20, Keys: 1024}, Position{Epoch: 1})
			entries, random := make([]Entry, 1<<14), rand.New(rand.NewPCG(1, 1))
			for i := range entries {
				entries[i].Body = fmt.Appendf(nil, "key: S%d\ndata: %0100d\n", random.IntN(keys), i)
			}
			for i := 0; b.Loop(); i = (i + 64) % len(entries) {
				r.AppendAll(entries[i : i+64])
			}
		})
	}
}

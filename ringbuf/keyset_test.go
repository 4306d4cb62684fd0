package ringbuf

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestKeySetBeyond16BitOffsets(t *testing.T) {
	for _, size := range []int{1<<16 - 1, 1 << 16, 1<<16 + 1, 250_050} {
		var keys []string
		for i := range size / 250 {
			keys = append(keys, fmt.Sprintf("%0250d", i))
		}
		prefix := strings.Repeat("p", size%250)
		s := NewKeySet(keys, []string{prefix})
		if !slices.Equal(slices.Collect(s.Keys()), keys) || !slices.Equal(slices.Collect(s.Prefixes()), []string{prefix}) {
			t.Errorf("a set of %d bytes returns other keys", size)
		}
		if !s.Has([]byte(keys[len(keys)-1])) || !s.Has([]byte(prefix+"x")) || s.Has([]byte("q")) {
			t.Errorf("a set of %d bytes matches other keys", size)
		}
	}
}

package ringbuf

import (
	"bytes"
	"compress/flate"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// These tests run in virtual time. A real timer would free their pairs while TestFootprint measures the heap.

func TestPairCopiesWhatIsMasked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, _ := NewDeflater(Compression{})
		for length := 3; length < 530; length++ { // beyond two of the longest matches
			hidden, mask := strings.Repeat("abcdefg", 80)[:length], strings.Repeat("\x00", length)
			blocks := d.DeflateAfter([]byte("<"+mask+"\x00\x00\x00 price"), []byte(mask+"-\x00\x00\x00 price"))
			got, _ := io.ReadAll(flate.NewReaderDict(bytes.NewReader(blocks), []byte("<"+hidden+"xyz price")))
			if want := hidden + "-xyz price"; string(got) != want {
				t.Fatalf("got %q, want %q", got, want)
			}
		}
	})
}

func TestPairsThatAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, _ := NewDeflater(Compression{})
		for name, texts := range map[string][2]string{
			"a mask without a source": {"a", "\x00\x00\x00"},
			"a short mask":            {"\x00\x00", "\x00\x00"},
			"a long dictionary":       {strings.Repeat("a", 2049), "a"},
			"a long second text":      {"a", strings.Repeat("a", 2049)},
			"a long single text":      {"", strings.Repeat("a", maxPairText+1)},
		} {
			if d.DeflateAfter([]byte(texts[0]), []byte(texts[1])) != nil {
				t.Errorf("%s was compressed", name)
			}
		}
	})
}

func TestPairIsMadeOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, _ := NewDeflater(Compression{})
		var loops sync.WaitGroup
		for range 8 {
			loops.Go(func() {
				for i := range 200 {
					if d.DeflateAfter([]byte("price"), fmt.Append(nil, "price", i)) == nil {
						t.Error("no blocks")
					}
				}
			})
		}
		loops.Wait()
		if n := d.Stats().Events; n != 200 {
			t.Errorf("200 pairs were compressed %d times", n)
		}
	})
}

func TestPairsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, _ := NewDeflater(Compression{Memory: minMemory})
		idle := d.Stats().Held
		compresses := func(i int) bool { return d.DeflateAfter(nil, fmt.Appendf(nil, "%2000d", i)) != nil }
		for i := range 3000 {
			compresses(i)
			if held := d.Stats().Held - idle; held <= 0 || held > minMemory/pairShare {
				t.Fatalf("pairs hold %d bytes", held)
			}
		}
		if s := d.Stats(); s.Text > pairTextPerSecond || s.Events+s.Hurried != 3000 {
			t.Errorf("within one moment: %+v", s)
		}
		time.Sleep(2 * pairsKept)
		if held := d.Stats().Held - idle; held != 0 {
			t.Errorf("expired pairs hold %d bytes", held)
		}
		if !compresses(1) {
			t.Error("the budget has not recovered")
		}
		d.reserve(minMemory - int(d.Stats().Held))
		if !compresses(1) || compresses(2) || d.Stats().Refused != 1 {
			t.Errorf("without memory, want only the known pair: %+v", d.Stats())
		}
	})
}

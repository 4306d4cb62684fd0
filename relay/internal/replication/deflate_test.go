package replication

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"freshet/ringbuf"
)

// quoteFrames returns the frames of a ticker, whose events have about 200 bytes.
func quoteFrames(n int) (frames [][]byte) {
	random := rand.New(rand.NewPCG(1, 2))
	for i := range n {
		key, price := random.IntN(200), 500*random.Float64()
		commit := time.UnixMilli(1_790_000_000_000 + int64(i))
		body := fmt.Appendf(nil, "key: K%04d\ndata: {\"time\":%.3f,\"symbol\":\"K%04d\",\"bid\":%.2f,\"ask\":%.2f,\"size\":%d,\"volume\":%d,"+
			"\"venue\":\"frankfurt\",\"market\":\"match-winner\",\"status\":\"open\",\"currency\":\"EUR\"}\n",
			key, float64(commit.UnixMilli())/1000, key, price, price+0.02, 100*random.IntN(50), random.IntN(1e7))
		at := ringbuf.Position{Epoch: 1_790_000_000<<16 | 4711, Seq: uint64(i + 1)}
		frames = append(frames, AppendEvent(nil, &ringbuf.Event{At: at, Commit: commit, Body: body}))
	}
	return frames
}

func deflateAll(frames [][]byte, perGroup int) (groups []byte) {
	var d Deflater
	for group := range slices.Chunk(frames, perGroup) {
		groups = d.Append(groups, slices.Concat(group...))
	}
	return groups
}

func TestATickersEventsShrink(t *testing.T) {
	frames := quoteFrames(1000)
	for perGroup, most := range map[int]int{1: 75, 5: 55, 50: 45} {
		groups := deflateAll(frames, perGroup)
		if each := len(groups) / len(frames); each > most {
			t.Errorf("in groups of %d, an event takes %d bytes, want at most %d", perGroup, each, most)
		}
		text, err := io.ReadAll(NewInflater(bytes.NewReader(groups)))
		if err != nil || !bytes.Equal(text, slices.Concat(frames...)) {
			t.Errorf("groups of %d inflate to other text: %v", perGroup, err)
		}
	}
}

// These bytes never change: a compressed group, a stored one, and one that refers to the first.
func TestGoldenGroups(t *testing.T) {
	groups, _ := hex.DecodeString("cf01cc8ed109c3300c05577903842ed0691c5bae44a965a45742b62f7197c8ef711c4715748b245ee1df094b5ca859a5f928" +
		"71c2fb22548bb6e150ab0a96b724ba1cd84f4a3e9791527db4557047aa0741c72ea8fe992199d23694bf329c982578e58d8f9b6cfc06000c73746f7265640d1a24ce000c00")
	const line = "the first group is the dictionary of the third, which takes few bytes; " +
		"the second is too short to be compressed, and is not part of it."
	text, err := io.ReadAll(NewInflater(bytes.NewReader(groups)))
	if want := line + line + "stored" + line; err != nil || string(text) != want {
		t.Errorf("got %q and %v, want %q", text, err, want)
	}
}

func TestAGroupCannotInflateBeyondItsLimit(t *testing.T) {
	bomb := new(Deflater).Append(nil, make([]byte, MaxGroup+1))
	if _, err := io.ReadAll(NewInflater(bytes.NewReader(bomb))); err != errGroup {
		t.Errorf("got %v, want %v", err, errGroup)
	}
}

func FuzzInflater(f *testing.F) {
	f.Add(deflateAll(quoteFrames(4), 2), uint16(100))
	f.Fuzz(func(t *testing.T, b []byte, size uint16) {
		_, _ = io.Copy(io.Discard, NewInflater(bytes.NewReader(b)))
		var d Deflater
		var groups []byte
		for text := range slices.Chunk(b, int(size)+1) {
			before := len(groups)
			if groups = d.Append(groups, text); len(groups)-before > len(text)+GroupOverhead {
				t.Fatalf("%d bytes became %d", len(text), len(groups)-before)
			}
		}
		if text, err := io.ReadAll(NewInflater(bytes.NewReader(groups))); err != nil || !bytes.Equal(text, b) {
			t.Fatalf("%q came back as %q, %v", b, text, err)
		}
	})
}

// BenchmarkDeflate shows what an event costs an upstream for each mirror, by how many are sent at once.
func BenchmarkDeflate(b *testing.B) {
	frames := quoteFrames(1000)
	for _, perGroup := range []int{1, 5, 50} {
		b.Run(fmt.Sprint(perGroup), func(b *testing.B) {
			size := 0
			for b.Loop() {
				size = len(deflateAll(frames, perGroup))
			}
			b.ReportMetric(float64(size)/float64(len(frames)), "B/event")
			b.ReportMetric(float64(b.Elapsed())/float64(b.N*len(frames)), "ns/event")
		})
	}
}

package link

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/klauspost/compress/flate"
	"pgregory.net/rapid"

	"freshet/cluster/internal/linktest"
)

// Whatever is written can be read at once, whichever compressor was used.
func TestDeflater(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var wire bytes.Buffer
		shared := &compressorPool{}
		d := &deflater{w: &wire, pool: shared}
		r := newInflater(bufio.NewReaderSize(&wire, 16))
		rnd := rand.New(rand.NewPCG(1, rapid.Uint64().Draw(t, "seed")))
		var past []byte
		for range rapid.IntRange(1, 30).Draw(t, "writes") {
			var text []byte
			n := rapid.SampledFrom([]int{1, 12, minGroup - 1, minGroup, 200, 3000, maxGroup, maxGroup + 1, 3*maxGroup - 5}).Draw(t, "bytes")
			switch rapid.SampledFrom([]string{"again", "noise", "zeros"}).Draw(t, "text") {
			case "again":
				for len(text) < n {
					text = append(text, past[rnd.IntN(len(past)+1):]...)
					text = fmt.Append(text, "tick ", rnd.IntN(1000))
				}
			case "noise":
				for len(text) < n {
					text = binary.BigEndian.AppendUint64(text, rnd.Uint64())
				}
			case "zeros":
				text = make([]byte, n)
			}
			text = text[:n]
			past = append(past, text...)
			past = past[max(0, len(past)-2*maxGroup):]
			switch rapid.SampledFrom([]string{"", "", "idle", "no compressor", "compressor"}).Draw(t, "compressor") {
			case "idle":
				d.releaseIdle(d.used.Add(time.Minute))
			case "no compressor":
				d.release()
				d.pool = nil
			case "compressor":
				d.pool = shared
			}
			if _, err := d.Write(text); err != nil {
				t.Fatal(err)
			}
			if limit := n + n/100 + 16 + 8*(n/maxGroup+1); wire.Len() > limit {
				t.Fatalf("%d bytes became %d", n, wire.Len())
			}
			got := make([]byte, n)
			if _, err := io.ReadFull(r, got); err != nil {
				t.Fatalf("read %d bytes: %v", n, err)
			}
			if !bytes.Equal(got, text) {
				t.Fatal("read other bytes than were written")
			}
			if wire.Len() > 0 || r.in.r.Buffered() > 0 {
				t.Fatal("bytes are left over")
			}
		}
	})
}

// A link without a compressor of its own, too, refers to text that it has sent before.
func TestDictionary(t *testing.T) {
	frames, _ := linktest.Frames(2)
	for _, shared := range []*compressorPool{nil, {}} {
		var wire bytes.Buffer
		d := &deflater{w: &wire, pool: shared}
		var sizes []int
		for range 2 {
			wire.Reset()
			if _, err := d.Write(frames[0]); err != nil {
				t.Fatal(err)
			}
			sizes = append(sizes, wire.Len())
		}
		if sizes[1]*3 > sizes[0] {
			t.Errorf("with a compressor: %v: %d bytes, the same again %d", shared != nil, sizes[0], sizes[1])
		}
	}
}

// There are more busy links than compressors, and then none.
func TestCompressorPool(t *testing.T) {
	shared := &compressorPool{}
	var busy []*deflater
	text := bytes.Repeat([]byte("a quick tick. "), 10)
	for range maxCompressors + 10 {
		d := &deflater{w: io.Discard, pool: shared}
		if _, err := d.Write(text); err != nil {
			t.Fatal(err)
		}
		busy = append(busy, d)
	}
	if shared.made != maxCompressors || busy[maxCompressors].compressor != nil {
		t.Errorf("%d links made %d compressors", len(busy), shared.made)
	}
	for _, d := range busy {
		d.releaseIdle(d.used)
	}
	if len(shared.free) != 0 {
		t.Errorf("%d compressors were taken from links that use them", len(shared.free))
	}
	for _, d := range busy {
		d.releaseIdle(d.used.Add(2 * compressorIdle))
	}
	if len(shared.free) != maxCompressors {
		t.Errorf("idle links gave back %d of %d compressors", len(shared.free), maxCompressors)
	}
}

// group returns a compressed group with any header.
func group(text, packed int, b []byte) []byte {
	head := binary.AppendUvarint(nil, uint64(text)<<1|1)
	return append(binary.AppendUvarint(head, uint64(packed)), b...)
}

func deflated(t *testing.T, text []byte, end func(*flate.Writer) error) []byte {
	t.Helper()
	var b bytes.Buffer
	w, err := flate.NewWriter(&b, 9)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write(text); err != nil {
		t.Fatal(err)
	}
	if err := end(w); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// A group that no relay sends ends the link, and costs no more memory than it has bytes.
func TestInvalidGroups(t *testing.T) {
	zeros := make([]byte, maxGroup)
	bomb := deflated(t, zeros, (*flate.Writer).Flush)
	tick := deflated(t, []byte("tick"), (*flate.Writer).Flush)
	last := deflated(t, []byte("tick"), (*flate.Writer).Close)
	for what, b := range map[string][]byte{
		"inflates too much":        group(maxGroup, len(bomb), bomb),
		"is larger than a group":   group(maxGroup+1, 60_000, bomb),
		"has less than it says":    group(5, len(tick), tick),
		"ends the stream":          group(4, len(last), last),
		"ends the stream, says on": group(5, len(last), last),
		"is empty":                 group(0, 0, nil),
		"is empty, and plain":      {0},
		"is plain and too large":   binary.AppendUvarint(nil, (maxGroup+1)<<1),
		"is endless":               group(4, 1<<31, tick),
		"goes on after its text":   group(4, len(tick)+9, append(tick, make([]byte, 9)...)),
	} {
		n, err := io.Copy(io.Discard, newInflater(bufio.NewReader(bytes.NewReader(b))))
		if !errors.Is(err, errInflation) || n > 8 {
			t.Errorf("a group that %s: %d bytes, %v", what, n, err)
		}
	}
}

func FuzzInflater(f *testing.F) {
	var wire bytes.Buffer
	d := &deflater{w: &wire, pool: &compressorPool{}}
	for _, text := range []string{"short", string(bytes.Repeat([]byte("long and the same again, "), 100))} {
		if _, err := d.Write([]byte(text)); err != nil {
			f.Fatal(err)
		}
		f.Add(bytes.Clone(wire.Bytes()))
	}
	f.Add(group(3, 0, nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		n, err := io.Copy(io.Discard, newInflater(bufio.NewReader(bytes.NewReader(b))))
		if n > int64(len(b))*maxInflation {
			t.Errorf("%d bytes became %d (%v)", len(b), n, err)
		}
	})
}

// BenchmarkLinkDeflate measures how much space and time events take on a link, by how many are written at once, with and without a
// compressor's memory. The factor compares with uncompressed frames of the same run.
func BenchmarkLinkDeflate(b *testing.B) {
	frames, plain := linktest.Frames(5000)
	for _, kind := range []string{"compressor", "primed"} {
		for _, together := range []int{1, 4, 16, 64} {
			b.Run(fmt.Sprintf("%s/events=%d", kind, together), func(b *testing.B) {
				var groups [][]byte
				for i := 0; i < len(frames); i += together {
					groups = append(groups, bytes.Join(frames[i:min(i+together, len(frames))], nil))
				}
				var wire bytes.Buffer
				shared := &compressorPool{}
				if kind == "primed" {
					shared = nil
				}
				var deflating, inflating time.Duration
				for b.Loop() {
					wire.Reset()
					d := &deflater{w: &wire, pool: shared}
					began := time.Now()
					for _, g := range groups {
						if _, err := d.Write(g); err != nil {
							b.Fatal(err)
						}
					}
					d.release()
					deflating += time.Since(began)
					began = time.Now()
					n, err := io.Copy(io.Discard, newInflater(bufio.NewReaderSize(bytes.NewReader(wire.Bytes()), 32<<10)))
					inflating += time.Since(began)
					if n != int64(plain) || err != io.EOF && err != nil {
						b.Fatal(n, err)
					}
				}
				events := float64(len(frames))
				b.ReportMetric(float64(plain)/events, "plain-B/event")
				b.ReportMetric(float64(wire.Len())/events, "B/event")
				b.ReportMetric(float64(plain)/float64(wire.Len()), "factor")
				b.ReportMetric(float64(deflating.Nanoseconds())/float64(b.N)/events/1e3, "deflate-us/event")
				b.ReportMetric(float64(inflating.Nanoseconds())/float64(b.N)/events/1e3, "inflate-us/event")
			})
		}
	}
}

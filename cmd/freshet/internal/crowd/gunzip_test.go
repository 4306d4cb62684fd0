//go:build linux

package crowd

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"strings"
	"testing"
)

// Each byte of sizes is one flush. Between flushes, a viewer has all text and no decompressor.
func FuzzGunzipper(f *testing.F) {
	f.Add("data: 1:0\n\n", []byte{0, 1, 200, 3, 255, 255, 255, 2, 2}, uint8(6))
	f.Add(strings.Repeat("a long event ", 30), []byte{1, 255, 0, 90, 1}, uint8(0))
	f.Add("x", bytes.Repeat([]byte{50}, 500), uint8(9))
	f.Fuzz(func(t *testing.T, event string, sizes []byte, level uint8) {
		var wire bytes.Buffer
		w, _ := gzip.NewWriterLevel(&wire, int(level%10))
		_ = w.Flush()
		r, err := newGunzipper(&wire)
		if err != nil {
			t.Fatal(err)
		}
		g := r.(*gunzipper)
		for i, size := range sizes {
			text := strings.Repeat(fmt.Sprint(strings.ToValidUTF8(event, "?"), i%150), int(size)) + "\n"
			_, _ = io.WriteString(w, text)
			_ = w.Flush()
			got := make([]byte, len(text))
			if _, err := io.ReadFull(g, got); err != nil || string(got) != text {
				t.Fatalf("flush %d: %.50q, %v; want %.50q", i, got, err, text)
			}
			hasReadAll := wire.Len()+g.in.source.Buffered() == 0
			if hasReadAll && g.inflater != nil || g.size >= 2*windowBytes {
				t.Fatalf("flush %d: it keeps a decompressor, or a window of %d bytes", i, g.size)
			}
		}
		_ = w.Close()
		if rest, err := io.ReadAll(g); len(rest) > 0 || err != nil {
			t.Errorf("at the end: %.50q, %v", rest, err)
		}
	})
}

//go:build linux

package crowd

import (
	"bufio"
	"compress/flate"
	"compress/gzip"
	"io"
	"strings"
	"sync"
	"unique"
)

const (
	windowBytes = 32 << 10
	// flushMarker ends the empty block that follows each flush (RFC 1951 3.2.4).
	flushMarker = 0x0000ffff
)

// A gunzipper decompresses a stream that mostly waits. A gzip.Reader would be two thirds of a viewer's
// memory. This borrows a decompressor only from a flush to the next, and its window consists of pieces
// that it shares with the viewers who got the same text. It does not check the trailer.
type gunzipper struct {
	in       trackedReader
	inflater *inflater // nil = the input is at a flush
	window   []unique.Handle[string]
	size     int // of the window's pieces
	unread   string
	err      error
}

type inflater struct {
	io.Reader
	buffer [2 * windowBytes]byte // a window's oldest piece can be as long as the others together
}

var inflaters = sync.Pool{New: func() any { return &inflater{Reader: flate.NewReader(nil)} }}

// borrowing keeps thousands of viewers from making an inflater each while the garbage collector holds them up.
var borrowing sync.Mutex

func newGunzipper(compressed io.Reader) (io.Reader, error) {
	const headerBytes, withoutOptions = 10, "\x1f\x8b\x08\x00" // RFC 1952 2.3
	in := bufio.NewReaderSize(compressed, 256)
	header, err := in.Peek(headerBytes)
	if err != nil {
		return nil, err
	}
	if !strings.HasPrefix(string(header), withoutOptions) {
		return gzip.NewReader(in)
	}
	_, err = in.Discard(headerBytes)
	return &gunzipper{in: trackedReader{source: in}}, err
}

func (g *gunzipper) Read(p []byte) (int, error) {
	for g.err == nil && g.unread == "" {
		g.err = g.inflate()
	}
	if g.inflater != nil && g.in.last == flushMarker {
		inflaters.Put(g.inflater)
		g.inflater = nil
	}
	if g.unread == "" {
		return 0, g.err
	}
	n := copy(p, g.unread)
	g.unread = g.unread[n:]
	return n, nil
}

// inflate decompresses up to the next flush, or a window's worth of text.
func (g *gunzipper) inflate() error {
	if g.inflater == nil {
		if _, err := g.in.source.Peek(1); err != nil {
			return err
		}
		g.borrow()
	}
	n, err := g.inflater.Read(g.inflater.buffer[:])
	g.remember(unique.Make(string(g.inflater.buffer[:n])))
	return err
}

func (g *gunzipper) borrow() {
	borrowing.Lock()
	g.inflater = inflaters.Get().(*inflater)
	borrowing.Unlock()
	window := g.inflater.buffer[:0]
	for _, piece := range g.window {
		window = append(window, piece.Value()...)
	}
	_ = g.inflater.Reader.(flate.Resetter).Reset(&g.in, window) // it copies the window, and cannot fail
}

func (g *gunzipper) remember(piece unique.Handle[string]) {
	g.unread = piece.Value()
	g.window = append(g.window, piece)
	g.size += len(g.unread)
	for g.size-len(g.window[0].Value()) >= windowBytes {
		g.size -= len(g.window[0].Value())
		clear(g.window[:1])
		g.window = g.window[1:]
	}
}

// A trackedReader is a flate.Reader that knows the last four bytes that were read.
type trackedReader struct {
	source *bufio.Reader
	last   uint32
}

func (r *trackedReader) Read(p []byte) (int, error) {
	n, err := r.source.Read(p)
	for _, b := range p[max(0, n-4):n] {
		r.last = r.last<<8 | uint32(b)
	}
	return n, err
}

func (r *trackedReader) ReadByte() (byte, error) {
	b, err := r.source.ReadByte()
	r.last = r.last<<8 | uint32(b)
	return b, err
}

//go:build linux

package bench

import (
	"bytes"
	"compress/flate"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"
)

// A gzipStream counts the events of a compressed stream. It does not decompress them, since that costs more than the
// relay's work. Instead it uses how relays compress: an event is compressed alone, up to an empty stored block, or it
// is part of the text in a stored block (RFC 1951, section 3.2.4). Some streams are kept, and decompressed at the end.
type gzipStream struct {
	topic   int
	due     *schedule
	begun   bool          // the header has come
	partial []byte        // of a block whose end has not come
	kept    *bytes.Buffer // the whole stream; nil: not kept

	hasEnded  bool   // the relay has ended it
	lastEvent uint64 // the number of its last event, if it has ended
}

const keepEvery = 100 // streams

var (
	emptyBlock  = []byte{0, 0, 0xff, 0xff} // its length and the complement of that
	errEnded    = errors.New("the relay ended the stream")
	errBadBlock = errors.New("a stored block's length does not match its complement")
)

// receive handles bytes of the subscriber's stream.
func (g *gzipStream) receive(s *subscriber, p []byte, now time.Time, c *counts) error {
	if g.kept != nil {
		g.kept.Write(p)
	}
	if len(g.partial) > 0 {
		g.partial = append(g.partial, p...)
		p = g.partial
	}
	for len(p) > 0 {
		n, err := g.block(s, p, now, c)
		if err != nil {
			return err
		}
		if n == 0 {
			break
		}
		p = p[n:]
	}
	g.partial = append(g.partial[:0], p...)
	return nil
}

// block handles the header or the next block. It returns its length, or 0 if p does not have all of it.
func (g *gzipStream) block(s *subscriber, p []byte, now time.Time, c *counts) (length int, err error) {
	const header, storedHeader = 10, 5 // RFC 1952, section 2.3, without a name; RFC 1951, section 3.2.4
	switch {
	case !g.begun:
		length = header
		g.begun = len(p) >= length
	case p[0]&1 != 0:
		return 0, errEnded // this is the last block
	case p[0] != 0:
		if i := bytes.Index(p, emptyBlock); i >= 0 {
			length = i + len(emptyBlock)
			g.event(s, p[:length], now, c)
			return length, nil
		}
		return 0, nil
	case len(p) < storedHeader:
		return 0, nil
	default:
		size := binary.LittleEndian.Uint16(p[1:])
		if size != ^binary.LittleEndian.Uint16(p[3:]) {
			return 0, errBadBlock
		}
		if length = storedHeader + int(size); length <= len(p) {
			s.text(p[storedHeader:length], now, c)
		}
	}
	if length > len(p) {
		return 0, nil
	}
	return length, nil
}

// event handles a compressed event. After a gap only its text tells how many events were lost. It can then be
// decompressed alone, because the relay may not refer to text that the subscriber lacks.
func (g *gzipStream) event(s *subscriber, block []byte, now time.Time, c *counts) {
	if s.skipped {
		text, _ := io.ReadAll(flate.NewReader(bytes.NewReader(block))) // it always lacks a final block
		if bytes.HasSuffix(text, blockEnd) {
			s.text(text, now, c)
			return
		}
	}
	s.compressed(g.due, now, c)
}

// check decompresses a kept stream, and counts its errors.
func (g *gzipStream) check(published uint64, c *counts) error {
	z, err := gzip.NewReader(g.kept)
	if err != nil {
		return err
	}
	text, err := io.ReadAll(z)
	if g.hasEnded {
		published = g.lastEvent
	}
	isComplete := g.hasEnded && err == nil
	if !isComplete && err != io.ErrUnexpectedEOF {
		return fmt.Errorf("decompress a stream: %w", err)
	}
	s, got := subscriber{next: 1}, counts{}
	s.text(text, time.Time{}, &got)
	c.lost += published - min(published, got.delivered)
	c.doubled += got.doubled
	c.foreign += got.foreign
	return nil
}

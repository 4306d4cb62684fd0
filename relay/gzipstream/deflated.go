package gzipstream

import (
	"encoding/binary"
	"hash/crc32"

	"freshet/ringbuf"
)

// Deflated is Private for text that is compressed already. It returns bytes that must not be changed.
func (s *Stream) Deflated(sum *ringbuf.Sum, r *ringbuf.Ring, c ringbuf.Cursor, text *ringbuf.DeflatedText) []byte {
	if at, ok := r.SumAt(c, int(s.heartbeats)); ok {
		sum.Deflated(at, text)
	} else {
		s.loseSum()
	}
	s.setCommon(0)
	return text.Blocks()
}

// A Detached is a gzip stream that uses no compressed events of a log, because its subscriber gets a
// selection of them, or deltas. All its text is stored, except what is compressed already. The zero
// Detached has not begun.
type Detached struct {
	crc, size uint32 // of its text
}

// Open appends the beginning of the stream, and text.
func (s *Detached) Open(dst, text []byte) []byte { return s.Private(append(dst, header...), text) }

// Private appends text in stored blocks.
func (s *Detached) Private(dst, text []byte) []byte {
	s.crc = crc32.Update(s.crc, crc32.IEEETable, text)
	s.size += uint32(len(text))
	return appendStored(dst, text, 0, storedLen(len(text)))
}

// Deflated returns the bytes of text that is compressed already. They must not be changed.
func (s *Detached) Deflated(text *ringbuf.DeflatedText) []byte {
	s.crc, s.size = text.Extend(s.crc, s.size)
	return text.Blocks()
}

// End appends text and the end of the stream.
func (s *Detached) End(dst, text []byte) []byte {
	dst = s.Private(dst, text)
	return appendTrailer(dst, s.crc, s.size)
}

// appendTrailer ends a stream whose text has this sum and length (RFC 1952, section 2.3.1).
func appendTrailer(dst []byte, crc, size uint32) []byte {
	dst = append(dst, 0x03, 0x00) // an empty final block, with fixed codes
	dst = binary.LittleEndian.AppendUint32(dst, crc)
	return binary.LittleEndian.AppendUint32(dst, size)
}

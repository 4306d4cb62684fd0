// Package smallflate compresses short texts against a short dictionary (RFC 1951).
//
// A general flate writer clears over half a MiB of tables for each new dictionary. For an event of a
// few hundred bytes that is most of the work, and a relay with many topics pays it for every event.
// This encoder's tables fit the processor's first cache.
//
//	dictionary + text ─▶ hash chains ─▶ tokens ─▶ the shortest of a fixed, a dynamic and a stored block
package smallflate

import (
	"encoding/binary"
	"math/bits"
)

const (
	// MaxText is the length of the longest text.
	MaxText = 2 << 10
	// MaxHistory is how many bytes of dictionary and earlier texts may precede a text.
	MaxHistory = 12 << 10

	bufferSize = 16 << 10 // a power of two, with room to read a word beyond the text
	hashBits   = 12
	minMatch   = 4
	maxMatch   = 258
	maxChain   = 32 // candidates that are tried for one match
	goodMatch  = 32 // from this length on, a match is taken without a look at the next byte
)

// An Encoder is ready for use with an empty dictionary. It is not safe for concurrent use.
type Encoder struct {
	buffer  [bufferSize + minMatch]byte // the history, and then the text
	size    int                         // of the history
	indexed int                         // positions before this are in the chains

	// The chains link positions whose next bytes have the same hash. They hold a position plus one.
	newest   [1 << hashBits]uint16
	previous [bufferSize]uint16

	block block
}

// Reset makes a dictionary of at most MaxHistory bytes the history.
func (e *Encoder) Reset(dictionary []byte) {
	e.size, e.indexed = copy(e.buffer[:MaxHistory], dictionary), 0
	clear(e.newest[:])
}

// Append appends blocks with the text, which then joins the history. As after a flate writer's Flush,
// the last block is an empty stored one, and none is final. Append panics beyond MaxText or MaxHistory.
func (e *Encoder) Append(dst, text []byte) []byte {
	e.beginBlock(text)
	e.addText(text)
	return e.block.appendTo(dst, text)
}

func (e *Encoder) beginBlock(text []byte) {
	if len(text) > MaxText || e.size > MaxHistory {
		panic("smallflate: the text or the history is too long")
	}
	e.block.reset()
}

// addText adds a text to the block and to the history.
func (e *Encoder) addText(text []byte) {
	at := e.size
	e.size += copy(e.buffer[at:], text)
	for at < e.size {
		best := e.longestMatch(at, minMatch-1)
		for best.length > 0 && best.length < goodMatch {
			next, skipped := e.betterMatch(at, best)
			if skipped == 0 {
				break
			}
			for _, c := range e.buffer[at : at+skipped] {
				e.block.addLiteral(c)
			}
			at, best = at+skipped, next
		}
		if best.length == 0 {
			e.block.addLiteral(e.buffer[at])
			at++
		} else {
			e.block.addMatch(best)
			at += best.length
		}
	}
}

// A match repeats length bytes from distance bytes before. The zero value is none.
type match struct{ length, distance int }

// longestMatch returns a long match at a position, if it finds one that is longer than toBeat.
//
// A longer match must include the byte at which the best one so far ends. So the search goes on in the
// chain of the bytes that end there, which is short even if the text repeats a pattern.
func (e *Encoder) longestMatch(at, toBeat int) (best match) {
	limit := min(e.size-at, maxMatch)
	if limit <= toBeat {
		return match{}
	}
	e.indexUpTo(at)
	offset := toBeat + 1 - minMatch
	link := e.newest[e.hash(at+offset)]
	for tries := 0; int(link) > offset && tries < maxChain; tries++ {
		candidate := int(link-1) - offset
		link = e.previous[(link-1)%bufferSize]
		length := min(e.commonLength(candidate, at, limit), limit)
		if length <= toBeat {
			continue
		}
		best, toBeat = match{length, at - candidate}, length
		if length == limit {
			break
		}
		offset = toBeat + 1 - minMatch
		link = e.newest[e.hash(at+offset)]
	}
	return best
}

// betterMatch looks for a longer match one or two bytes later. skipped is 0 if there is none.
func (e *Encoder) betterMatch(at int, than match) (better match, skipped int) {
	for skip := 1; skip <= 2; skip++ {
		better = e.longestMatch(at+skip, than.length+skip-1)
		if better.length > 0 {
			return better, skip
		}
	}
	return match{}, 0
}

// indexUpTo adds the positions before end to the chains. minMatch bytes must follow end.
func (e *Encoder) indexUpTo(end int) {
	for at := e.indexed; at < end; at++ {
		head := &e.newest[e.hash(at)]
		e.previous[uint(at)%bufferSize] = *head
		*head = uint16(at + 1)
	}
	e.indexed = end
}

func (e *Encoder) hash(at int) uint32 {
	from := uint(at) % bufferSize // spares the bounds check
	return binary.LittleEndian.Uint32(e.buffer[from:from+minMatch]) * 2654435761 >> (32 - hashBits)
}

// commonLength returns how many bytes at two positions are equal. The result can exceed limit.
func (e *Encoder) commonLength(a, b, limit int) (n int) {
	for ; n < limit; n += 8 {
		difference := binary.LittleEndian.Uint64(e.buffer[a+n:]) ^ binary.LittleEndian.Uint64(e.buffer[b+n:])
		if difference != 0 {
			return n + bits.TrailingZeros64(difference)/8
		}
	}
	return n
}

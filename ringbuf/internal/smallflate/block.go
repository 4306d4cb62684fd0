package smallflate

import (
	"encoding/binary"
	"math/bits"
)

// The alphabets of RFC 1951, sections 3.2.5 and 3.2.7.
const (
	endOfBlock      = 256
	literalSymbols  = 286 // with endOfBlock and the lengths of matches
	distanceSymbols = 30
	headerSymbols   = 19

	repeatPrevious = 16 // 3 to 6 times
	repeatZero     = 17 // 3 to 10 times
	repeatZeroLong = 18 // 11 to 138 times
)

// The first three bits of a block that is not final.
const (
	storedBlock  = 0b000
	fixedBlock   = 0b010
	dynamicBlock = 0b100
)

// minDynamic is the number of symbols below which a dynamic block does not pay for its header.
const minDynamic = 48

var headerOrder = [headerSymbols]uint8{16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15}

// A token is a symbol and the extra bits after it. The length of a match is followed by its distance,
// whose symbol counts from literalSymbols.
type token struct {
	symbol, extra uint16
	extraBits     uint8
}

// A block collects the tokens of one text.
type block struct {
	tokens []token

	// For a dynamic block.
	codes       [literalSymbols + distanceSymbols]code
	header      []token // the lengths of codes
	headerCodes [headerSymbols]code
	literals    int // how many codes of each kind the header lists
	distances   int
	listed      int
	huffman     huffman
}

func (b *block) reset() { b.tokens = b.tokens[:0] }

func (b *block) addLiteral(c byte) { b.tokens = append(b.tokens, token{symbol: uint16(c)}) }

func (b *block) addMatch(m match) {
	length := rangeToken(endOfBlock+1, m.length-3, 2)
	if m.length == maxMatch {
		length = token{symbol: literalSymbols - 1}
	}
	b.tokens = append(b.tokens, length, rangeToken(literalSymbols, m.distance-1, 1))
}

// rangeToken encodes a length or a distance, counted from 0. Each number of extra bits has 1<<group symbols.
func rangeToken(first, value, group int) token {
	extraBits := max(0, bits.Len(uint(value))-group-1)
	return token{
		symbol:    uint16(first + extraBits<<group + value>>extraBits),
		extra:     uint16(value & (1<<extraBits - 1)),
		extraBits: uint8(extraBits),
	}
}

// appendTo appends the block in its shortest form, and an empty stored block. A nil text rules out the stored form.
func (b *block) appendTo(dst, text []byte) []byte {
	b.tokens = append(b.tokens, token{symbol: endOfBlock})
	codes, size := &fixedCodes, sizeOf(b.tokens, fixedCodes[:])
	if len(b.tokens) >= minDynamic {
		dynamicSize := b.planDynamic()
		if dynamicSize < size {
			codes, size = &b.codes, dynamicSize
		}
	}
	w := bitWriter{out: dst}
	switch {
	case text != nil && 3+size > 8*(5+len(text)):
		w.writeStored(text)
	case codes == &fixedCodes:
		w.write(fixedBlock, 3)
		w.writeTokens(b.tokens, codes[:])
	default:
		b.writeDynamicHeader(&w)
		w.writeTokens(b.tokens, codes[:])
	}
	w.writeStored(nil)
	return w.out
}

// sizeOf returns the bits that tokens take.
func sizeOf(tokens []token, codes []code) (size int) {
	for _, t := range tokens {
		size += int(codes[t.symbol].length + t.extraBits)
	}
	return size
}

// planDynamic makes the codes and the header of a dynamic block, and returns its size in bits.
func (b *block) planDynamic() int {
	var counts [literalSymbols + distanceSymbols]uint16
	for _, t := range b.tokens {
		counts[t.symbol]++
	}
	literals, distances := b.codes[:literalSymbols], b.codes[literalSymbols:]
	b.huffman.build(literals, counts[:literalSymbols], 15)
	b.huffman.build(distances, counts[literalSymbols:], 15)
	b.literals, b.distances = usedLength(literals), usedLength(distances)

	lengths := make([]uint8, 0, len(b.codes))
	for _, c := range literals[:b.literals] {
		lengths = append(lengths, c.length)
	}
	for _, c := range distances[:b.distances] {
		lengths = append(lengths, c.length)
	}
	b.header = appendRuns(b.header[:0], lengths)
	var headerCounts [headerSymbols]uint16
	for _, t := range b.header {
		headerCounts[t.symbol]++
	}
	b.huffman.build(b.headerCodes[:], headerCounts[:], 7)
	b.listed = headerSymbols
	for b.listed > 4 && b.headerCodes[headerOrder[b.listed-1]].length == 0 {
		b.listed--
	}
	return 5 + 5 + 4 + 3*b.listed + sizeOf(b.header, b.headerCodes[:]) + sizeOf(b.tokens, b.codes[:])
}

// usedLength returns the number of codes up to the last one in use.
func usedLength(codes []code) int {
	n := len(codes)
	for codes[n-1].length == 0 {
		n--
	}
	return n
}

// appendRuns appends the run-length encoding of code lengths.
func appendRuns(tokens []token, lengths []uint8) []token {
	for at := 0; at < len(lengths); {
		value, run := lengths[at], 1
		for at+run < len(lengths) && lengths[at+run] == value && run < 138 {
			run++
		}
		continuesRun := at > 0 && lengths[at-1] == value
		switch {
		case value == 0 && run >= 11:
			tokens = append(tokens, token{repeatZeroLong, uint16(run - 11), 7})
		case value == 0 && run >= 3:
			tokens = append(tokens, token{repeatZero, uint16(run - 3), 3})
		case continuesRun && run >= 3:
			run = min(run, 6)
			tokens = append(tokens, token{repeatPrevious, uint16(run - 3), 2})
		default:
			run = 1
			tokens = append(tokens, token{symbol: uint16(value)})
		}
		at += run
	}
	return tokens
}

func (b *block) writeDynamicHeader(w *bitWriter) {
	w.write(dynamicBlock, 3)
	w.write(uint16(b.literals-257), 5)
	w.write(uint16(b.distances-1), 5)
	w.write(uint16(b.listed-4), 4)
	for _, symbol := range headerOrder[:b.listed] {
		w.write(uint16(b.headerCodes[symbol].length), 3)
	}
	w.writeTokens(b.header, b.headerCodes[:])
}

// A bitWriter packs values from the lowest bit on.
type bitWriter struct {
	out     []byte
	pending uint32
	count   uint8 // bits in pending; fewer than 8 between calls
}

func (w *bitWriter) write(value uint16, length uint8) {
	w.pending |= uint32(value) << w.count
	for w.count += length; w.count >= 8; w.count -= 8 {
		w.out = append(w.out, byte(w.pending))
		w.pending >>= 8
	}
}

func (w *bitWriter) writeTokens(tokens []token, codes []code) {
	for _, t := range tokens {
		c := codes[t.symbol]
		w.write(c.bits, c.length)
		w.write(t.extra, t.extraBits)
	}
}

func (w *bitWriter) writeStored(text []byte) {
	w.write(storedBlock, 3)
	w.write(0, (8-w.count)%8)
	w.out = binary.LittleEndian.AppendUint16(w.out, uint16(len(text)))
	w.out = binary.LittleEndian.AppendUint16(w.out, ^uint16(len(text)))
	w.out = append(w.out, text...)
}

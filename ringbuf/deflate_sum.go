package ringbuf

import "hash/crc32"

// A gzip stream ends with a CRC-32 and the length of all its text (RFC 1952, section 2.3.1). It would cost
// time to update these for each reader at each event. That is not necessary, because CRCs are linear:
//
//	crc(AB) = crc(A) * x^(8*len(B)) + crc(B)        in GF(2)[x] modulo the polynomial
//
// So the log computes one sum for all. A reader keeps the difference between its own sum and the log's,
// divided by the power of x that belongs to the place in the log. While the reader gets only text of the log,
// that value does not change. See Sum.

// progress says up to which event readers may follow the compressed log, and has the sum of the text up to
// there, counted since the first listener came.
type progress struct {
	seq  uint64
	crc  uint32
	size uint64
}

func (p *progress) add(text []byte) {
	p.crc = crc32.Update(p.crc, crc32.IEEETable, text)
	p.size += uint64(len(text))
}

// startSize is the size with which the sum begins. It is not 0, since readers can begin at older events.
const startSize = 1 << 40

// A LogSum is the sum of a log's text up to a place. It can be compared with another one of the same ring if
// there were listeners all the time between.
type LogSum struct {
	residue uint32 // the CRC, divided by x^(8*size)
	size    uint64 // bytes
	unit    uint32 // x^(-8*size)
}

// SumAt returns the sum of the compressed log's text up to c and so many heartbeats after it. It takes time in
// proportion to the text between c and the head. If some of that is evicted, ok is false. Call it only between
// StartDeflated and StopDeflated.
func (r *Ring) SumAt(c Cursor, heartbeats int) (sum LogSum, ok bool) {
	p := r.deflated.Load()
	m := *p.progress.Load()
	if c.after == m.seq {
		m.add(p.formAfter(c.after).text.times(heartbeats))
		return p.sumAt(m), true
	}
	var rest progress // the text from c to m
	for c.after < m.seq {
		s, i, n, _ := r.at(&c)
		if s == nil {
			return LogSum{}, false
		}
		rest.add(p.formAfter(c.after).text.times(s.heartbeats(i) - heartbeats))
		heartbeats = 0
		run, _ := s.run(&c, i, min(n, int(m.seq+1-s.first)), maxSegment)
		rest.add(run)
	}
	if c.after != m.seq {
		return LogSum{}, false // there are newer events
	}
	return LogSum{
		residue: multiply(m.crc^rest.crc, inversePower(m.size)),
		size:    m.size - rest.size,
		unit:    inversePower(m.size - rest.size),
	}, true
}

// sumAt returns the sum at m. Nearly all readers are there, so the first call computes it for the others.
func (p *deflated) sumAt(m progress) LogSum {
	if known := p.sum.Load(); known != nil && known.size == m.size {
		return *known
	}
	unit := inversePower(m.size)
	sum := &LogSum{residue: multiply(m.crc, unit), size: m.size, unit: unit}
	p.sum.Store(sum)
	return *sum
}

// A Sum is the CRC-32 and the length of the text that a reader got: text of a log, and private text between.
// Call Begin first.
type Sum struct {
	residue uint32 // the difference to the log's
	size    uint32 // the difference to the log's
}

// Begin begins at a place of the log. at is the log's sum there.
func (s *Sum) Begin(at LogSum) { *s = Sum{residue: at.residue, size: -uint32(at.size)} }

// Text adds private text that the reader gets at a place of the log. at is the log's sum there.
func (s *Sum) Text(at LogSum, text []byte) {
	before := multiply(s.residue^at.residue, power(uint64(len(text))))
	s.residue = before ^ multiply(crc32.ChecksumIEEE(text), at.unit) ^ at.residue
	s.size += uint32(len(text))
}

// Replace notes that the reader got other text in place of the log's last bytes before a place, of the same length. at
// is the log's sum there, and difference the exclusive or of the CRCs of the two texts.
func (s *Sum) Replace(at LogSum, difference uint32) { s.residue ^= multiply(difference, at.unit) }

// Total returns the CRC-32 and the length, modulo 2^32, of all text that the reader got, up to a place of the
// log. at is the log's sum there.
func (s *Sum) Total(at LogSum) (crc, size uint32) {
	return multiply(s.residue^at.residue, power(at.size)), s.size + uint32(at.size)
}

// Move continues at a place of another log. from and to are the sums of the two logs at the reader's places.
func (s *Sum) Move(from, to LogSum) {
	crc, size := s.Total(from)
	*s = Sum{residue: multiply(crc, to.unit) ^ to.residue, size: size - uint32(to.size)}
}

// multiply multiplies modulo the polynomial. As in crc32.IEEE, the lowest bit is the highest power.
func multiply(a, b uint32) uint32 {
	var product uint32
	for bit := uint32(1) << 31; bit != 0; bit >>= 1 {
		if a&bit != 0 {
			product ^= b
		}
		carry := b & 1
		b = b>>1 ^ crc32.IEEE&-carry
	}
	return product
}

// order is the order of x, since the polynomial is primitive.
const order = 1<<32 - 1

// power returns x^(8*n).
func power(n uint64) uint32 {
	const one, x8 = uint32(1) << 31, uint32(1) << 23
	result := one
	for square := x8; n > 0; n >>= 1 {
		if n&1 != 0 {
			result = multiply(result, square)
		}
		square = multiply(square, square)
	}
	return result
}

// inversePower returns x^(-8*n).
func inversePower(n uint64) uint32 { return power(order - n%order) }

// Package jsonseq splits a byte stream into JSON values.
//
// Unlike a json.Decoder it bounds the size of a value, continues after one that is too large or
// malformed, and never waits for input. It does not validate.
package jsonseq

// A Splitter finds values that follow one another directly, or separated by white space, commas or
// record separators (RFC 7464). Text outside of objects and arrays ends at the line's end.
type Splitter struct {
	Max int // the size of the largest value, in bytes

	value    []byte // the part of the current value from earlier chunks
	size     int    // its size, which keeps counting past Max
	open     bool   // a value has begun
	depth    int
	inString bool
	escaped  bool
	last     byte // the last byte outside of strings and white space
}

// Write calls yield with each value that ends in chunk, or with nil for one larger than Max. The
// caller may keep the values.
func (s *Splitter) Write(chunk []byte, yield func(value []byte)) {
	start := 0
	cut := func(end int) {
		s.keep(chunk[start:end])
		s.End(yield)
	}
	for i, c := range chunk {
		if !s.open {
			if isSeparator(c) {
				continue
			}
			s.open, s.last, start = true, ',', i
		}
		switch {
		case (c == '\n' || c == '\r') && (s.inString || s.depth == 0), c == 0x1e:
			cut(i)
		case s.escaped:
			s.escaped = false
		case s.inString:
			s.escaped, s.inString = c == '\\', c != '"'
		case c == '{' || c == '[':
			if s.last != ',' && s.last != ':' && s.last != '[' { // the value before was cut short
				cut(i)
				s.open, start = true, i
			}
			s.depth, s.last = s.depth+1, c
		case (c == '}' || c == ']') && s.depth > 0:
			if s.depth, s.last = s.depth-1, c; s.depth == 0 {
				cut(i + 1)
			}
		case c > ' ':
			s.inString, s.last = c == '"', c
		}
	}
	if s.open {
		s.keep(chunk[start:])
	}
}

// Partial reports whether a value has begun and not ended.
func (s *Splitter) Partial() bool { return s.open }

// End yields the value that has begun, if there is one.
func (s *Splitter) End(yield func(value []byte)) {
	if s.open {
		yield(s.value)
	}
	*s = Splitter{Max: s.Max}
}

func (s *Splitter) keep(part []byte) {
	if s.size += len(part); s.size > s.Max {
		s.value = nil
		return
	}
	s.value = append(s.value, part...)
}

// isSeparator includes the bytes of a byte order mark.
func isSeparator(c byte) bool { return c <= ' ' || c == ',' || c == 0xef || c == 0xbb || c == 0xbf }

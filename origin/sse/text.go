package sse

import "unicode/utf8"

// RepairUTF8 replaces invalid UTF-8 in the type, key and data, as a Decoder does. It does not write
// to the bytes of the old data.
func (e *Event) RepairUTF8() {
	if !utf8.ValidString(e.Type) {
		e.Type = string(replaceInvalid([]byte(e.Type)))
	}
	if !utf8.ValidString(e.Key) {
		e.Key = string(replaceInvalid([]byte(e.Key)))
	}
	if !utf8.Valid(e.Data) {
		e.Data = replaceInvalid(e.Data)
	}
}

// replaceInvalid replaces invalid UTF-8 as browsers do (WHATWG Encoding, section 4.1): bytes
// that begin a character and do not complete it become one U+FFFD. Values can be decoded one
// by one, since no line end is part of a character.
func replaceInvalid(value []byte) []byte {
	out := make([]byte, 0, len(value)+8)
	for len(value) > 0 {
		if r, n := utf8.DecodeRune(value); r != utf8.RuneError || n > 1 {
			out = append(out, value[:n]...)
			value = value[n:]
			continue
		}
		out = append(out, "\uFFFD"...)
		value = value[badPrefix(value):]
	}
	return out
}

// badPrefix returns how many bytes at the beginning of p become one U+FFFD. They are no valid
// character.
func badPrefix(p []byte) int {
	need, low, high := 0, byte(0x80), byte(0xBF)
	switch c := p[0]; {
	case c >= 0xC2 && c <= 0xDF:
		need = 1
	case c >= 0xE0 && c <= 0xEF:
		need = 2
		if c == 0xE0 {
			low = 0xA0
		} else if c == 0xED {
			high = 0x9F
		}
	case c >= 0xF0 && c <= 0xF4:
		need = 3
		if c == 0xF0 {
			low = 0x90
		} else if c == 0xF4 {
			high = 0x8F
		}
	}
	n := 1
	for n <= need && n < len(p) && p[n] >= low && p[n] <= high {
		low, high = 0x80, 0xBF
		n++
	}
	return n
}

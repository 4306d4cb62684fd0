// Package charset converts published text to UTF-8, the only encoding of an event stream. Bytes
// that are invalid in their encoding are an error, never a replacement character.
package charset

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// An InvalidError reports text that is invalid in its encoding.
type InvalidError struct {
	Charset string
	Offset  int64 // of the first invalid byte, from 0; -1 = unknown
}

func (e *InvalidError) Error() string {
	if e.Offset < 0 {
		return "invalid " + e.Charset
	}
	return fmt.Sprintf("invalid %s at byte offset %d", e.Charset, e.Offset)
}

// NewReader returns the text of r as valid UTF-8. label names r's encoding as in a Content-Type
// (WHATWG Encoding, section 4.2); "" = UTF-8. The error is about an unknown label. Read returns an
// *InvalidError at invalid bytes.
func NewReader(r io.Reader, label string) (io.Reader, error) {
	switch strings.ToLower(label) {
	case "", "utf-8", "utf8", "utf8mb4", "us-ascii", "ascii", "binary":
		return &validator{source: r}, nil
	case "latin-1":
		label = "latin1"
	}
	enc, err := htmlindex.Get(label)
	if err != nil || enc == encoding.Replacement {
		return nil, fmt.Errorf("the charset %.64q is not supported; use UTF-8", label)
	}
	return &validator{source: transform.NewReader(r, strict{unicode.BOMOverride(enc.NewDecoder()), label})}, nil
}

// Detect is NewReader for a file without a label: UTF-16 if it has that byte order mark, else
// UTF-8. The mark is removed. Detect blocks until r has yielded its first byte.
func Detect(r io.Reader) io.Reader {
	buffered := bufio.NewReaderSize(&stickyReader{source: r}, 16)
	if first, _ := buffered.Peek(1); len(first) == 0 || first[0] < 0xEF {
		return &validator{source: buffered}
	}
	switch head, _ := buffered.Peek(len(BOM)); {
	case string(head) == BOM:
		_, _ = buffered.Discard(len(BOM))
		return &validator{source: buffered, offset: int64(len(BOM))}
	case bytes.HasPrefix(head, []byte("\xff\xfe")), bytes.HasPrefix(head, []byte("\xfe\xff")):
		return transform.NewReader(buffered, strict{unicode.BOMOverride(transform.Nop), "UTF-16"})
	}
	return &validator{source: buffered}
}

// BOM is the byte order mark in UTF-8.
const BOM = "\uFEFF"

// A stickyReader repeats its first error, which bufio.Reader.Peek would consume.
type stickyReader struct {
	source io.Reader
	err    error
}

func (s *stickyReader) Read(p []byte) (n int, _ error) {
	if s.err == nil {
		n, s.err = s.source.Read(p)
	}
	return n, s.err
}

// strict fails where a decoder has substituted U+FFFD for invalid bytes.
type strict struct {
	transform.Transformer
	label string
}

func (s strict) Transform(dst, src []byte, atEOF bool) (written, read int, err error) {
	written, read, err = s.Transformer.Transform(dst, src, atEOF)
	at := bytes.Index(dst[:written], []byte("\uFFFD"))
	if at < 0 {
		return written, read, err
	}
	// UTF-16, GB18030 and UTF-8 can encode that character itself.
	for _, genuine := range []string{"\xfd\xff", "\xff\xfd", "\x84\x31\xa4\x37", "\uFFFD"} {
		if bytes.Contains(src[:read], []byte(genuine)) {
			return written, read, err
		}
	}
	return at, read, &InvalidError{s.label, -1}
}

// A validator passes bytes on until one shows that they are not UTF-8. It holds nothing back, so
// the error can follow the first bytes of the invalid sequence.
type validator struct {
	source  io.Reader
	offset  int64  // of the first byte that is not known to be valid
	partial []byte // a character that the last read ended in
	err     error
}

func (v *validator) Read(p []byte) (int, error) {
	if v.err != nil {
		return 0, v.err
	}
	n, err := v.source.Read(p)
	valid := v.scan(p[:n])
	if valid < n || err == io.EOF && len(v.partial) > 0 {
		v.err = &InvalidError{"UTF-8", v.offset}
		return valid, v.err
	}
	return n, err
}

// scan returns how many bytes of p can continue valid text.
func (v *validator) scan(p []byte) (n int) {
	for len(v.partial) > 0 && n < len(p) {
		v.partial = append(v.partial, p[n])
		n++
		if utf8.FullRune(v.partial) {
			if !utf8.Valid(v.partial) {
				return 0
			}
			v.offset += int64(len(v.partial))
			v.partial = v.partial[:0]
		}
	}
	whole := validPrefix(p[n:])
	v.offset += int64(whole)
	if n += whole; utf8.FullRune(p[n:]) {
		return n
	}
	v.partial = append(v.partial, p[n:]...)
	return len(p)
}

func validPrefix(p []byte) (n int) {
	if utf8.Valid(p) {
		return len(p)
	}
	for {
		r, size := utf8.DecodeRune(p[n:])
		if r == utf8.RuneError && size <= 1 {
			return n
		}
		n += size
	}
}

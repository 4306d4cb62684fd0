// Package mergepatch applies JSON merge patches (RFC 7396) to raw bytes.
//
// Members keep their order and their text, and new ones follow in the patch's order. So a patch that
// changes nothing yields the same bytes, and 12.50 stays 12.50.
package mergepatch

import (
	"bytes"

	"github.com/go-json-experiment/json/jsontext"
)

// IsObject reports whether text is one JSON object. Any other patch replaces its base.
func IsObject(text []byte) bool {
	return opensObject(text) &&
		jsontext.Value(text).IsValid(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
}

// Apply returns base with the patch applied, and changes neither. A base that is not a JSON object
// counts as {}. A patch that is not one is itself the result.
func Apply(base, patch []byte) []byte {
	if !IsObject(patch) {
		return patch
	}
	if !IsObject(base) {
		base = nil
	}
	return ApplyObjects(base, patch)
}

// ApplyObjects is Apply for arguments that satisfy IsObject, as its result does. base may be nil.
func ApplyObjects(base, patch []byte) []byte {
	return appendMerged(make([]byte, 0, len(base)+len(patch)), base, patch)
}

func appendMerged(dst, base, patch []byte) []byte {
	if !opensObject(patch) {
		return append(dst, patch...)
	}
	var room [maxScanned]member
	changes := room[:0]
	for m, rest := nextMember(body(patch)); m.name != nil; m, rest = nextMember(rest) {
		changes = append(changes, m)
	}
	index := indexOf(changes)

	dst = append(dst, '{')
	first := len(dst)
	separate := func() {
		if len(dst) > first {
			dst = append(dst, ',')
		}
	}
	for m, rest := nextMember(body(base)); m.name != nil; m, rest = nextMember(rest) {
		i := find(changes, index, m.name)
		if i >= 0 {
			if changes[i].applied = true; changes[i].removes() {
				continue
			}
		}
		separate()
		if dst = append(dst, m.head...); i < 0 {
			dst = append(dst, m.value...)
		} else {
			dst = appendMerged(dst, m.value, changes[i].value)
		}
		dst = append(dst, m.tail...)
	}
	for i, m := range changes {
		if !m.applied && !m.removes() && find(changes, index, m.name) == i {
			separate()
			dst = appendMerged(append(dst, m.head...), nil, m.value)
		}
	}
	return append(dst, '}')
}

// A member is the text between two commas of an object: head, value and tail.
type member struct {
	name    []byte // unescaped
	head    []byte // up to the value
	value   []byte
	tail    []byte // white space
	applied bool
}

func (m *member) removes() bool { return m.value[0] == 'n' }

// maxScanned is how many members of a patch are searched without an index.
const maxScanned = 8

func indexOf(members []member) map[string]int {
	if len(members) <= maxScanned {
		return nil
	}
	index := make(map[string]int, len(members))
	for i := range members {
		index[string(members[i].name)] = i
	}
	return index
}

// find returns the last member with a name, as JSON.parse would, or -1.
func find(members []member, index map[string]int, name []byte) int {
	if index != nil {
		if i, ok := index[string(name)]; ok {
			return i
		}
		return -1
	}
	i := len(members) - 1
	for i >= 0 && !bytes.Equal(members[i].name, name) {
		i--
	}
	return i
}

func opensObject(text []byte) bool {
	i := skipSpace(text, 0)
	return i < len(text) && text[i] == '{'
}

// body returns the text after an object's opening brace, and nil for another value.
func body(value []byte) []byte {
	if !opensObject(value) {
		return nil
	}
	return value[skipSpace(value, 0)+1:]
}

// nextMember cuts a member from the body of a valid object. At its end the name is nil.
func nextMember(text []byte) (m member, rest []byte) {
	open := skipSpace(text, 0)
	if open == len(text) || text[open] != '"' {
		return m, nil
	}
	end, escaped := skipString(text, open)
	if m.name = text[open+1 : end-1]; escaped {
		m.name, _ = jsontext.AppendUnquote([]byte{}, text[open:end]) // a lone surrogate becomes U+FFFD
	}
	start := skipSpace(text, skipSpace(text, end)+1)
	end = start
	for depth := 0; depth > 0 || text[end] != ',' && text[end] != '}' && text[end] > ' '; end++ {
		switch text[end] {
		case '"':
			end, _ = skipString(text, end)
			end--
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		}
	}
	next := skipSpace(text, end)
	m.head, m.value, m.tail = text[:start], text[start:end], text[end:next]
	return m, text[next+1:]
}

func skipString(text []byte, open int) (end int, escaped bool) {
	for end = open + 1; text[end] != '"'; end++ {
		if text[end] == '\\' {
			end, escaped = end+1, true
		}
	}
	return end + 1, escaped
}

func skipSpace(text []byte, i int) int {
	for i < len(text) && text[i] <= ' ' {
		i++
	}
	return i
}

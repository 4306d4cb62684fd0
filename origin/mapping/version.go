package mapping

import (
	"cmp"
	"fmt"
	"math/big"
	"strconv"
	"strings"
	"unsafe"

	"github.com/tidwall/gjson"
)

// A Version is the field of JSON data that orders a key's events. It implements ringbuf.VersionOrder.
// Two Versions of the same field are equal.
type Version struct{ query string }

const (
	maxVersionBytes = 64
	versionBits     = 256 // enough to tell all numbers of maxVersionBytes digits apart
)

// NewVersion takes one placeholder, such as {meta.version}.
func NewVersion(text string) (Version, error) {
	p, err := parsePattern(strings.TrimSpace(text))
	if err != nil {
		return Version{}, err
	}
	if !p.isOneField() {
		return Version{}, fmt.Errorf(`%q is not one placeholder: write a field of the data in braces, like "{version}"`, text)
	}
	return Version{p[0].path.query}, nil
}

// Compare returns -1, 0 or +1 if the version in a is lower than, equal to or higher than the one in b.
// ok is false unless both are decimal numbers, with or without quotes, or both are times with a zone.
func (v Version) Compare(a, b []byte) (order int, ok bool) {
	x, y := v.textIn(a), v.textIn(b)
	if x == "" || y == "" {
		return 0, false
	}
	if isDecimal(x) && isDecimal(y) {
		return compareDecimals(x, y)
	}
	timeX, okX := parseTimestamp(x)
	timeY, okY := parseTimestamp(y)
	if !okX || !okY {
		return 0, false
	}
	return timeX.Compare(timeY), true
}

// textIn returns the field's text, or "". The result shares memory with data, which saves a copy of each event.
func (v Version) textIn(data []byte) string {
	whole := gjson.Parse(unsafe.String(unsafe.SliceData(data), len(data)))
	text := scalar(path{query: v.query}.in(whole))
	if len(text) > maxVersionBytes {
		return ""
	}
	return text
}

// isDecimal rules out what else strconv.ParseFloat takes: NaN, infinities and hexadecimal numbers.
func isDecimal(text string) bool {
	for _, c := range []byte(text) {
		isDigit := '0' <= c && c <= '9'
		if !isDigit && strings.IndexByte("+-.eE", c) < 0 {
			return false
		}
	}
	return true
}

func compareDecimals(a, b string) (order int, ok bool) {
	x, errX := strconv.ParseFloat(a, 64)
	y, errY := strconv.ParseFloat(b, 64)
	if errX != nil || errY != nil {
		return 0, false
	}
	if x != y || a == b { // rounding can hide a difference, but never reverses it
		return cmp.Compare(x, y), true
	}
	exactX, _, errX := big.ParseFloat(a, 10, versionBits, big.ToNearestEven)
	exactY, _, errY := big.ParseFloat(b, 10, versionBits, big.ToNearestEven)
	if errX != nil || errY != nil {
		return 0, false
	}
	return exactX.Cmp(exactY), true
}

package transform

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/itchyny/gojq"
	"github.com/tidwall/gjson"

	"freshet/origin/mapping"
)

var errTooDeep = fmt.Errorf("a value is nested more than %d deep", mapping.MaxDepth)

// appendValues appends the inputs of a message: its JSON values, or else the message as a string.
// Numbers keep their text. Like jq it skips a byte order mark, and reads NaN and Infinity in objects and
// arrays. encoding/json would take most of a message's time.
func appendValues(dst []any, message []byte) ([]any, error) {
	message = bytes.TrimPrefix(message, []byte(byteOrderMark))
	d := decoder{text: string(message)}
	if !utf8.Valid(message) { // far faster than ToValidUTF8
		d.text = strings.ToValidUTF8(d.text, "\ufffd")
	}
	values := dst
	for end := -1; ; end = d.at {
		for d.at < len(d.text) && strings.IndexByte(" \t\r\n\x1e", d.text[d.at]) >= 0 {
			d.at++
		}
		if d.at > 0 && strings.HasPrefix(d.text[d.at:], byteOrderMark) { // joined messages have one each
			d.at += len(byteOrderMark)
		}
		start := d.at
		if start == len(d.text) && end >= 0 {
			return values, nil
		}
		value := d.value(0)
		if d.tooDeep {
			return dst, errTooDeep
		}
		if start == end || !d.isValid(start) {
			return append(dst, d.text), nil
		}
		values = append(values, value)
	}
}

const byteOrderMark = "\ufeff"

// jsonStart matches what begins like an object or array, unlike "[12:00] text" or "{heartbeat}".
var jsonStart = regexp.MustCompile(`^[\s\x1e]*(\[\s*)*(\{\s*(["']|$)|\[\s*("|$|(-?\d[\d.eE+-]*|true|false|null|NaN)\s*(,|$)))`)

// isDamagedJSON reports whether a message with these values was meant to be JSON, and is not.
func isDamagedJSON(message []byte, values []any) bool {
	if _, isText := values[0].(string); !isText {
		return false
	}
	return jsonStart.Match(bytes.TrimPrefix(message, []byte(byteOrderMark)))
}

// A decoder builds values from text that is validated afterwards. Their strings share its memory.
type decoder struct {
	text    string
	at      int
	tooDeep bool

	nonFinite bool // it has read NaN or Infinity
}

var withoutNonFinite = strings.NewReplacer("NaN", "null", "-Infinity", "null", "Infinity", "null")

// isValid checks the value that was read from start on.
func (d *decoder) isValid(start int) bool {
	text := d.text[start:d.at]
	if d.nonFinite && strings.ContainsAny(text, "[{") {
		text = withoutNonFinite.Replace(text)
	}
	return gjson.Valid(text)
}

// next skips white space and separators, and returns the next byte, or 0 at the end.
func (d *decoder) next() byte {
	for ; d.at < len(d.text) && !d.tooDeep; d.at++ {
		if c := d.text[d.at]; c > ' ' && c != ',' && c != ':' {
			return c
		}
	}
	return 0
}

// more consumes the end of an object or array, if that comes next.
func (d *decoder) more() bool {
	c := d.next()
	if c == '}' || c == ']' {
		d.at++
		return false
	}
	return c != 0
}

func (d *decoder) value(depth int) any {
	c := d.next()
	switch {
	case c == 0:
		return nil
	case c == '"':
		return d.string()
	case c != '{' && c != '[':
		return d.literal()
	case depth == mapping.MaxDepth:
		d.tooDeep = true
		return nil
	}
	if d.at++; c == '[' {
		list := []any{}
		for d.more() {
			list = append(list, d.value(depth+1))
		}
		return list
	}
	object := map[string]any{}
	for d.more() {
		name := d.string()
		object[name] = d.value(depth + 1)
	}
	return object
}

func (d *decoder) string() string {
	start, escaped := d.at, false
	for i := start + 1; i < len(d.text); i++ {
		switch d.text[i] {
		case '\\':
			i, escaped = i+1, true
		case '"':
			if d.at = i + 1; escaped {
				text, _ := jsontext.AppendUnquote(nil, d.text[start:d.at]) // a lone surrogate becomes U+FFFD
				return string(text)
			}
			return d.text[start+1 : i]
		}
	}
	d.at = len(d.text)
	return ""
}

func (d *decoder) literal() any {
	start := d.at
	for d.at++; d.at < len(d.text); d.at++ {
		if c := d.text[d.at]; c <= ' ' || c == ',' || c == '}' || c == ']' {
			break
		}
	}
	switch d.text[start] {
	case 't':
		return true
	case 'f':
		return false
	case 'n':
		return nil
	}
	text := d.text[start:d.at]
	switch text {
	case "NaN":
		d.nonFinite = true
		return math.NaN()
	case "Infinity":
		d.nonFinite = true
		return math.Inf(+1)
	case "-Infinity":
		d.nonFinite = true
		return math.Inf(-1)
	}
	return json.Number(text)
}

// appendJSON encodes a value as jq does, with sorted members. Unlike gojq.Marshal it gives up, and
// returns nil, beyond limit bytes or mapping.MaxDepth: a small value can hold one part many times.
func appendJSON(dst []byte, value any, limit, depth int) []byte {
	if depth > mapping.MaxDepth {
		return nil
	}
	switch v := value.(type) {
	case string:
		dst = appendString(dst, v)
	case json.Number:
		dst = append(dst, v...)
	case []any:
		dst = append(dst, '[')
		for i, element := range v {
			if i > 0 {
				dst = append(dst, ',')
			}
			if dst = appendJSON(dst, element, limit, depth+1); dst == nil {
				return nil
			}
		}
		dst = append(dst, ']')
	case map[string]any:
		names := make([]string, 0, 16)
		for name := range v {
			names = append(names, name)
		}
		slices.Sort(names)
		dst = append(dst, '{')
		for i, name := range names {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = appendString(dst, name)
			if dst = appendJSON(append(dst, ':'), v[name], limit, depth+1); dst == nil {
				return nil
			}
		}
		dst = append(dst, '}')
	default:
		text, _ := gojq.Marshal(v) // it never fails
		dst = append(dst, text...)
	}
	if len(dst) > limit {
		return nil
	}
	return dst
}

func appendString(dst []byte, text string) []byte {
	for i := range len(text) {
		if c := text[i]; c < ' ' || c == '"' || c == '\\' || c >= utf8.RuneSelf {
			dst, _ = jsontext.AppendQuote(dst, text) // invalid UTF-8 becomes U+FFFD
			return dst
		}
	}
	return append(append(append(dst, '"'), text...), '"')
}

// show returns a value for a trace or an error.
func show(value any) string {
	if text := appendJSON(nil, value, maxMemory, 0); text != nil {
		return string(text)
	}
	return "a value that is too large to show"
}

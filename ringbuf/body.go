package ringbuf

import (
	"bytes"
	"slices"
	"strconv"
)

// The ring reads the fields that precede an event's data. Each is optional; their order is fixed:
//
//	event: TYPE
//	key: KEY
//	remove: true
//	snapshot: true   or   complete: N
const (
	removeLine     = "remove: true\n"
	snapshotLine   = "snapshot: true\n"
	completePrefix = "complete: "
)

// cutField returns the value of the first line if it has the prefix, and the lines after it.
func cutField(body []byte, prefix string) (value, rest []byte) {
	if len(body) == 0 || body[0] != prefix[0] || !hasPrefix(body, prefix) {
		return nil, body
	}
	body = body[len(prefix):]
	if end := bytes.IndexByte(body, '\n'); end >= 0 {
		return body[:end], body[end+1:]
	}
	return body, nil
}

func hasPrefix[T string | []byte](text T, prefix string) bool {
	return len(text) >= len(prefix) && string(text[:len(prefix)]) == prefix
}

func cutKey(body []byte) (key []byte, remove bool, rest []byte) {
	_, rest = cutField(body, "event: ")
	if key, rest = cutField(rest, "key: "); key != nil && hasPrefix(rest, removeLine) {
		return key, true, rest[len(removeLine):]
	}
	return key, false, rest
}

// KeyOf returns the key of an event, as package sse writes it, and whether the event removes the
// key. It returns nil if the event has none.
func KeyOf(body []byte) (key []byte, remove bool) {
	key, remove, _ = cutKey(body)
	return key, remove
}

// IsOriginGap reports whether body is that of a gap whose events no relay has seen, so that any
// value may be outdated. A merge's gap is different: the merge brings the values.
func IsOriginGap(body []byte) bool {
	return IsControl(body) && bytes.Contains(body, []byte(`"reason":"origin"`))
}

// IsControl reports whether body is that of a control event, such as an origin's gap.
func IsControl(body []byte) bool { return hasPrefix(body, "event: freshet.") }

// MarkSnapshot returns a copy of body that replaces all events before it. The state then consists
// of this event and all that follow, with or without a key, and is no longer partial.
func MarkSnapshot(body []byte) []byte { return withMark(body, snapshotLine) }

// IsSnapshot reports whether body is a result of MarkSnapshot.
func IsSnapshot(body []byte) bool { return headerOf(body).snapshot }

// MarkComplete returns a copy of body that is the last of n consecutive events which restate all
// keys of the topic. A state that holds all of them is no longer partial.
func MarkComplete(body []byte, n int) []byte {
	return withMark(body, completePrefix+strconv.Itoa(n)+"\n")
}

func withMark(body []byte, line string) []byte {
	_, _, rest := cutKey(body)
	return slices.Concat(body[:len(body)-len(rest)], []byte(line), rest)
}

// A header is what an event means to the state.
type header struct {
	key                       []byte
	remove, control, snapshot bool
	originGap                 bool
	complete                  int // see MarkComplete; -1 = not marked
}

func headerOf(body []byte) header {
	key, remove, rest := cutKey(body)
	h := header{key: key, remove: remove, control: key == nil && IsControl(body), complete: -1}
	h.originGap = h.control && IsOriginGap(body)
	if len(rest) > 0 && rest[0] == 'd' { // data, as in nearly all events
		return h
	}
	h.snapshot = hasPrefix(rest, snapshotLine)
	if text, _ := cutField(rest, completePrefix); text != nil {
		if n, err := strconv.Atoi(string(text)); err == nil {
			h.complete = n
		}
	}
	return h
}

// isPlain reports whether the event concerns neither the state nor the index by key.
func (h *header) isPlain() bool {
	return len(h.key) == 0 && !h.control && !h.snapshot && h.complete < 0
}

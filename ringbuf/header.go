package ringbuf

import (
	"bytes"
	"encoding/json"
	"strconv"
)

// A Header is what an event means to the state. It consists of the fields that precede the event's
// data. Each is optional; their order is fixed:
//
//	event: TYPE
//	key: KEY
//	remove: true
//	snapshot: true   or   complete: N   or   delta: fossil
type Header struct {
	Type, Key []byte // empty = none
	Op        Op
	Mark      Mark
	Restated  int       // with Completes: how many consecutive events, this one last, restate all keys
	Reason    GapReason // of a gap; it stands in the event's data
	GapKey    *string   // see Gap.Key
	Partial   bool      // see Gap.Partial
}

// An Op is what an event does to its key.
type Op uint8

const (
	OpUnkeyed Op = iota // it has none
	OpSet
	OpRemove
	OpControl // it has none, and comes from a relay
)

// A Mark says how an event relates to earlier ones.
type Mark uint8

const (
	Unmarked  Mark = iota
	Replaces       // see MarkSnapshot
	Completes      // see MarkComplete
	Differs        // its data is a delta from the key's previous value; a log never has such an event
)

const (
	typePrefix     = "event: "
	keyPrefix      = "key: "
	removeLine     = "remove: true\n"
	snapshotLine   = "snapshot: true\n"
	completePrefix = "complete: "
	deltaLine      = "delta: fossil\n"
	dataPrefix     = "data: "

	controlPrefix = "freshet."
	gapType       = controlPrefix + "gap"
	stateType     = controlPrefix + "state"
)

// CutHeader splits a body, as package sse writes it, into its header and its data lines. Both are
// parts of it.
func CutHeader(body []byte) (h Header, data []byte) {
	h.Type, data = cutField(body, typePrefix)
	switch h.Key, data = cutField(data, keyPrefix); {
	case len(h.Key) > 0 && hasPrefix(data, removeLine):
		h.Op, data = OpRemove, data[len(removeLine):]
	case len(h.Key) > 0:
		h.Op = OpSet
	case hasPrefix(h.Type, controlPrefix):
		if h.Op = OpControl; string(h.Type) == gapType {
			gap := gapIn(data)
			h.Reason, h.GapKey, h.Partial = gap.Reason, gap.Key, gap.Partial
		}
	}
	switch {
	case hasPrefix(data, "da"): // as in nearly all events
	case hasPrefix(data, snapshotLine):
		h.Mark, data = Replaces, data[len(snapshotLine):]
	case hasPrefix(data, deltaLine):
		h.Mark, data = Differs, data[len(deltaLine):]
	case hasPrefix(data, completePrefix):
		text, rest := cutField(data, completePrefix)
		if n, err := strconv.ParseUint(string(text), 10, 31); err == nil {
			h.Mark, h.Restated, data = Completes, int(n), rest
		}
	}
	return h, data
}

// HeaderOf is CutHeader without the data.
func HeaderOf(body []byte) Header {
	h, _ := CutHeader(body)
	return h
}

// Append appends the header's lines, which the data lines must follow.
func (h *Header) Append(dst []byte) []byte {
	if len(h.Type) > 0 {
		dst = append(append(append(dst, typePrefix...), h.Type...), '\n')
	}
	if len(h.Key) > 0 {
		dst = append(append(append(dst, keyPrefix...), h.Key...), '\n')
	}
	if h.Op == OpRemove {
		dst = append(dst, removeLine...)
	}
	switch h.Mark {
	case Replaces:
		dst = append(dst, snapshotLine...)
	case Completes:
		dst = append(strconv.AppendInt(append(dst, completePrefix...), int64(h.Restated), 10), '\n')
	case Differs:
		dst = append(dst, deltaLine...)
	}
	return dst
}

// isPlain reports whether the event concerns neither the state nor the index by key.
func (h *Header) isPlain() bool { return h.Op == OpUnkeyed && h.Mark == Unmarked }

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

// KeyOf returns the key of an event, and whether the event removes it. It returns nil if the event
// has none.
func KeyOf(body []byte) (key []byte, remove bool) {
	h := HeaderOf(body)
	return h.Key, h.Op == OpRemove
}

// DataOf returns the data of an event, with line feeds between its lines. It can be a part of body.
func DataOf(body []byte) (data []byte) {
	_, lines := CutHeader(body)
	for line := range bytes.Lines(lines) {
		text := bytes.TrimPrefix(bytes.TrimPrefix(line, []byte("data:")), []byte(" "))
		if len(line) == len(lines) {
			data = text
		} else {
			data = append(data, text...)
		}
	}
	return bytes.TrimSuffix(data, []byte("\n"))
}

// IsControl reports whether body is that of a control event, such as an origin's gap.
func IsControl(body []byte) bool { return hasPrefix(body, typePrefix+controlPrefix) }

// IsOriginGap reports whether body is that of a gap with the reason GapOrigin.
func IsOriginGap(body []byte) bool { return HeaderOf(body).Reason == GapOrigin }

// IsSnapshot reports whether body is a result of MarkSnapshot.
//
// Deprecated: Compare the Mark of HeaderOf with Replaces.
func IsSnapshot(body []byte) bool { return HeaderOf(body).Mark == Replaces }

// MarkSnapshot returns a copy of body that replaces all events before it. The state then consists
// of this event and all that follow, with or without a key, and is no longer partial.
func MarkSnapshot(body []byte) []byte { return withMark(body, Replaces, 0) }

// MarkComplete returns a copy of body that is the last of n consecutive events which restate all
// keys of the topic. A state that holds all of them is no longer partial.
func MarkComplete(body []byte, n int) []byte { return withMark(body, Completes, n) }

func withMark(body []byte, mark Mark, restated int) []byte {
	const longestMark = len(completePrefix) + 11
	h, data := CutHeader(body)
	h.Mark, h.Restated = mark, restated
	return append(h.Append(make([]byte, 0, len(body)+longestMark)), data...)
}

// Removal returns the event that removes the key of body, with its type and data.
func Removal(body []byte) []byte {
	h, data := CutHeader(body)
	h.Op, h.Mark = OpRemove, Unmarked
	return append(h.Append(make([]byte, 0, len(body)+len(removeLine))), data...)
}

// Reset returns a freshet.state as an event of a log. Subscribers discard their values at it, so
// all values of the topic must follow.
func Reset(topic string) []byte {
	data, _ := json.Marshal(map[string]string{"topic": topic}) // strings always encode
	return controlBody(stateType, data)
}

// IsReset reports whether body is a result of Reset.
func IsReset(body []byte) bool { return hasPrefix(body, typePrefix+stateType+"\n") }

func controlBody(eventType string, data []byte) []byte {
	h := Header{Type: []byte(eventType), Op: OpControl}
	return append(append(append(h.Append(nil), dataPrefix...), data...), '\n')
}

// A Gap is the data of a freshet.gap.
type Gap struct {
	Topic       string    `json:"topic"`
	LastEventID string    `json:"last_event_id"`
	OldestID    string    `json:"oldest_id"` // the next event; if there is none yet, the position before it
	Reason      GapReason `json:"reason"`

	// Key limits GapOrigin to one key's value, or if it is empty to none. nil = any value may be outdated.
	Key *string `json:"key,omitempty"`
	// Partial says that whole keys may be missing. In a log, such a gap makes the state partial.
	Partial bool `json:"partial,omitempty"`
}

// A GapReason says why events are missing.
type GapReason string

const (
	GapUnknown GapReason = "unknown" // the client's id is unknown, or a disk or a merge lost events
	GapEvicted GapReason = "evicted"
	GapLapped  GapReason = "lapped" // the client read too slowly
	GapOrigin  GapReason = "origin" // no relay has seen the events, so any value may be outdated
)

// JSON returns the gap as the data of its event.
func (g Gap) JSON() []byte {
	data, _ := json.Marshal(g) // strings always encode
	return data
}

// Body returns the gap as an event of a log.
func (g Gap) Body() []byte { return controlBody(gapType, g.JSON()) }

// gapIn returns the gap in a data line, as far as that has its fields.
func gapIn(lines []byte) Gap {
	var g Gap
	data, _ := cutField(lines, dataPrefix)
	_ = json.Unmarshal(data, &g) // after an error the reason is empty
	return g
}

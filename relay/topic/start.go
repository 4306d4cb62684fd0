package topic

import (
	"cmp"
	"strings"
	"time"

	"freshet/origin/sse"
	"freshet/ringbuf"
)

// A Start is the place in a topic's log where a client asks to begin. The zero Start is the head.
type Start struct {
	After   string    // id of the last event that the client has seen; "" = From decides
	SeenEnd bool      // after that event, the client got freshet.end
	State   bool      // the client has not got all of the state at that event, so the state comes first
	Quiet   bool      // the client gets no control events
	From    From      // used without After
	Last    int       // for FromLast: how many events
	Since   time.Time // for FromSince; for FromLive when the client asked, if its topic was not pulled then

	// Stateful says that the client keeps the state, also if it resumes. It gets the state after
	// every gap, even an empty one: it may hold keys that this log has never had.
	Stateful bool

	offset stateOffset // with State: the part that the client has
	digest idDigest    // of the id that the origin gave to the event After

	former   formerLimits
	limited  bool   // the client keeps the state of only some keys, so an origin's id brings the state
	markedID string // the client's id, if it is of one topic and has a limitMark
}

// From is where a client without an id begins.
type From uint8

const (
	FromLive    From = iota // the head
	FromOldest              // the oldest event that is kept
	FromStart               // the first event of the topic
	FromState               // the head, after the newest event of each key
	FromLast                // the last few events
	FromSince               // the first event that was committed at a time or later
	FromUnknown             // the client has an id that no relay has sent; it begins as after an unknown event
)

// endMark is at the end of the id of freshet.end. A client with such an id need not come back. A client that lost the
// connection after the last event has another id, and gets freshet.end when it comes back.
const endMark = "~end"

// After returns the Start of a client with that last event id. An origin's id can look like one with a mark; see resolve.
func After(id string) Start {
	if rest, mark := cutLimitMark(id); mark.isSet() {
		from := afterUnmarked(rest)
		if _, err := ringbuf.ParsePlace(from.After); err == nil { // otherwise the id is an origin's
			from.former = formerLimits{mark, 1}
			from.markedID = id
			return from
		}
	}
	return afterUnmarked(id)
}

// afterUnmarked is After for an id without a limitMark.
func afterUnmarked(id string) Start {
	if !sse.UsableID(id) {
		return Start{From: FromUnknown}
	}
	if place, seen := strings.CutSuffix(id, endMark); seen {
		if _, err := ringbuf.ParsePlace(place); err == nil { // otherwise the id is an origin's
			return Start{After: place, SeenEnd: true}
		}
	}
	if p, err := ringbuf.ParsePlace(id); err == nil && p.Lost.Seq == 0 {
		return Start{After: p.At.String(), digest: idDigest(p.Lost.Epoch)}
	}
	place, offset, state := cutStateMark(id)
	return Start{After: place, State: state, offset: offset}
}

// resolve returns the Start in a topic's log. If an event has the client's id, with its mark, the id is an origin's.
func (from Start) resolve(ring *ringbuf.Ring) Start {
	if !from.State && !from.SeenEnd && from.digest == 0 && from.markedID == "" {
		return from
	}
	id := cmp.Or(from.markedID, from.id())
	if _, found := ring.Find(id); found == ringbuf.Unknown {
		return from
	}
	return Start{After: id, State: from.limited, Quiet: from.Quiet, Stateful: from.Stateful}
}

// id returns the id that gives the same Start again; "" = the client came without an id.
func (from Start) id() string {
	switch {
	case from.State:
		return from.After + stateMark + from.offset.suffix()
	case from.digest != 0:
		at, _ := ringbuf.ParsePosition(from.After)
		return from.digest.at(at)
	case from.SeenEnd:
		return from.After + endMark
	}
	return from.After
}

// wantsState reports whether the client gets the state before the events of the log.
func (from Start) wantsState() bool { return from.State || from.After == "" && from.From == FromState }

// hasAll reports whether a client that has read everything up to its Start needs nothing more of a topic that has
// ended.
func (from Start) hasAll() bool {
	return from.After == "" && from.From == FromLive || from.After != "" && !from.State && (from.SeenEnd || from.Quiet)
}

// in returns the place in a ring for a client without an id.
func (from Start) in(ring *ringbuf.Ring, sel *selector) ringbuf.Cursor {
	switch from.From {
	case FromOldest, FromStart:
		return ring.Oldest()
	case FromLast:
		return sel.lastSelected(ring, from.Last)
	case FromSince:
		return ring.Since(from.Since)
	case FromLive:
		if !from.Since.IsZero() { // the origin may have sent something before the client's place was looked for
			at := ring.Since(from.Since)
			for isControl(ring, at) { // a gap before its first event is none to this client
				at = ringbuf.CursorAfter(at.Seq() + 1)
			}
			return at
		}
	}
	return ring.Latest()
}

// fromFirst reports whether the client wants the topic from its first event.
func (from Start) fromFirst() bool {
	return from.After == "" && from.From == FromStart || from.After == firstPlace && from.digest == 0
}

// isAfter reports whether the client's last event has this id of its origin.
func (from Start) isAfter(id []byte) bool {
	if digest := from.digest.withoutBoundary(); digest != 0 {
		return digestOf(id) == digest
	}
	return string(id) == from.After
}

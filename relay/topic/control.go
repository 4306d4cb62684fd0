package topic

import (
	"encoding/json"
	"time"

	"freshet/origin/sse"
	"freshet/ringbuf"
)

// The relay sends control events by itself. Each has an id: after a block without one, a client uses its last event id
// buffer (WHATWG HTML, section 9.2.6). At the beginning of a stream that is empty, so the client would forget its id.

// AppendOpening appends the first block of a stream. It comes at once. So a client that loses the connection before its
// first event, or during a replay, knows where to continue. The block has a type and a data line, since many clients
// ignore an id without them, or report a block without data. A quiet client gets neither.
//
// Deprecated: A Stream sends this block itself.
func AppendOpening(dst []byte, retry time.Duration, id string, quiet bool) []byte {
	it := Item{Kind: ItemOpen, ID: []byte(id), Retry: retry}
	if !quiet {
		it.Type = sse.TypeOpen
	}
	return sseEncoder{}.Append(dst, &it)
}

// controlLine is in the text of several events if one of them, but not the first, is a control event.
var controlLine = []byte("\nevent: " + sse.ReservedPrefix)

// isControl reports whether the next event in a ring is a control event: a gap of the topic's origin.
func isControl(r *ringbuf.Ring, at ringbuf.Cursor) bool {
	e, _, ok := r.Step(&at)
	return ok && ringbuf.IsControl(e.Body)
}

type (
	gap       = ringbuf.Gap
	gapReason = ringbuf.GapReason
)

const (
	gapUnknown = ringbuf.GapUnknown
	gapEvicted = ringbuf.GapEvicted
	gapLapped  = ringbuf.GapLapped
	gapOrigin  = ringbuf.GapOrigin

	// gapSkipped is gapEvicted to the client. It is counted apart, since retention is not the cause; see asksForSkipped.
	gapSkipped gapReason = "skipped"
)

func gapReasonOf(f ringbuf.Found) gapReason {
	if f == ringbuf.Evicted {
		return gapEvicted
	}
	return gapUnknown
}

// OriginGap returns an event which says that a topic's origin has lost events. lastEventID is the origin's id of the
// event before the gap, and oldestID that of the event after it, if they are known.
func (s *Set) OriginGap(topic, lastEventID, oldestID string) sse.Event {
	s.metrics.gap(gapOrigin)
	return sse.Event{Type: sse.TypeGap, Data: gap{Topic: topic, LastEventID: lastEventID, OldestID: oldestID, Reason: gapOrigin}.JSON()}
}

// about is the data of freshet.state, freshet.keys and freshet.end.
type about struct {
	Topic   string `json:"topic"`
	Partial bool   `json:"partial,omitempty"` // the state has lost keys
}

// auth is the data of a freshet.auth.
type auth struct {
	Reason authReason `json:"reason"`
	In     int        `json:"in,omitempty"` // seconds until the login ends
}

type authReason string

const (
	authExpires authReason = "expires" // soon
	authExpired authReason = "expired"
	authChanged authReason = "changed" // it allows other keys
)

// AppendExpires appends the block which says that the client's login ends after in.
//
// Deprecated: A Stream sends this block itself.
func AppendExpires(dst []byte, in time.Duration, id string) []byte {
	return appendAuth(dst, expiresIn(in), id)
}

func expiresIn(left time.Duration) auth {
	return auth{Reason: authExpires, In: max(1, int(left.Round(time.Second)/time.Second))}
}

func appendAuth(dst []byte, a auth, id string) []byte {
	return sseEncoder{}.Append(dst, &Item{Kind: ItemControl, Type: sse.TypeAuth, Data: mustJSON(a), ID: []byte(id)})
}

// AppendExpired appends the block that asks a page for a new login. Its id brings the client back to its place, with
// the last id that it has seen.
func AppendExpired(dst []byte, lastEventID string) []byte {
	if _, places := parsePlaces(lastEventID); !places && !sse.UsableID(lastEventID) {
		lastEventID = "unknown"
	}
	return appendAuth(dst, auth{Reason: authExpired}, lastEventID)
}

func mustJSON(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err) // cannot happen: v has only strings and numbers
	}
	return b
}

// Package replication is the wire format between a relay and its mirrors, without I/O.
//
// A mirror subscribes with format=mirror.v1. The response is a sequence of frames: a Kind, the size
// of the payload as four big-endian bytes, and the payload. Readers skip kinds and JSON fields that
// they do not know; any other change needs a new version.
//
//	a topic, if the log has Last-Event-ID    Status Event* ...
//	otherwise, and after a lost position     Copy Event* Checkpoint Status Event* ...
//	a topic, with route=true                 Route
//	ControlTopic                             (Revocations | Invitation)* | TokenRefused
//
// A topic is read by GET /events/TOPIC, whose BacklogHeader bounds the bytes of old events. The
// stream of ControlTopic carries revocations, and says whether the upstream counts the keys that
// viewers want. While it does, the mirror reports those keys as JSON, by a POST to the same URL.
//
// With pulse=true, and if the response has PulseHeader, a Pulse can follow any frame of a topic.
//
// With StateFirstHeader, the first copy may begin at the log's head. Its Checkpoint then says that there
// are older events, which a second request gets. With DeflateHeader, the frames are compressed (deflate.go).
//
// The events of a copy ascend: first those that only the state retains, then the log.
package replication

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"freshet/origin/sse"
	"freshet/ringbuf"
)

// Names in requests and responses.
const (
	FormatPrefix    = "mirror.v"
	Format          = FormatPrefix + "1"
	ContentType     = "application/vnd.freshet." + Format
	ControlTopic    = sse.ReservedTopics + "mirror"
	HeartbeatHeader = "Freshet-Heartbeat" // the longest silence of the stream, such as 15s
	BacklogHeader   = "Freshet-Backlog"   // of a request: about how many bytes of the log a copy may have
	PulseHeader     = "Freshet-Pulse"     // "true" if the stream has pulses

	DeflateHeader    = "Freshet-Deflate"     // "1": the mirror accepts compressed groups, or the response has them
	StateFirstHeader = "Freshet-State-First" // of a request, "1": the first copy may leave out older events
	OlderHeader      = "Freshet-Older"       // of a request, "1": it fetches those, and may yield to live topics
)

// MaxReport is the largest body of a mirror's POST, in bytes.
const MaxReport = 1 << 20

// EventOverhead is what each event adds to BacklogHeader's bytes: a mirror's memory for an Event.
const EventOverhead = 128

// A Kind says what a frame's payload is.
type Kind byte

// The kinds. Those with a type of the same name carry it as JSON.
const (
	KindHeartbeat    Kind = 'h' // empty
	KindEvent        Kind = 'e' // see AppendEvent
	KindCopy         Kind = 'c' // empty; discards a copy that is unfinished
	KindCheckpoint   Kind = 'k'
	KindStatus       Kind = 's'
	KindPartial      Kind = 'p' // a JSON number for ringbuf.Ring.MarkPartial
	KindRoute        Kind = 'r'
	KindRevocations  Kind = 'v' // all of them; empty without a token
	KindTokenRefused Kind = 't' // the reason, as text
	KindInvitation   Kind = 'i' // empty; the mirror should POST an audience.MirrorReport to ControlTopic
	KindPulse        Kind = 'u'
)

// A Checkpoint ends a copy.
type Checkpoint struct {
	Base     ringbuf.Position // the events after it are consecutive
	Branches []ringbuf.Branch
	Changed  []ringbuf.KeySeq
	Horizon  ringbuf.Horizon
	Status   Status

	LastEvent int64 `json:",omitempty"` // see ringbuf.Checkpoint

	HasOlder    bool `json:",omitempty"` // a request without StateFirstHeader may get events before Base
	FollowsSkip bool `json:",omitempty"` // see ringbuf.Ring.FollowsSkip

	SkippedAt int64 `json:",omitempty"` // with FollowsSkip, in Unix milliseconds; 0 = it is not known
}

// A Status is what a topic has besides events.
type Status struct {
	Limits    ringbuf.Limits
	DownSince int64 // of the topic's source, in Unix seconds; 0 = it is up
	Merged    bool  // the log may have events of a lost branch
	Ended     bool  // set once all events were sent
	Erased    bool

	MergedUpTo uint64 `json:",omitempty"` // the newest event that also stood on a lost branch

	Uncompressed bool `json:",omitempty"` // compress.except excludes the topic

	EventTimeout time.Duration `json:",omitempty"` // of the topic's rule

	// An event does not show that it is an expiry. So while the log ends with expiries or gaps,
	// ExpiredUpTo is its head, and LastEvent is ringbuf.Ring.LastEvent in Unix milliseconds.
	ExpiredUpTo uint64 `json:",omitempty"`
	LastEvent   int64  `json:",omitempty"`
}

// A Pulse says that the frames before it have all that the cluster had of the topic at a time. Times are
// milliseconds since the request arrived, by a monotonic clock, so the wall clocks need not agree.
type Pulse struct {
	Time     int64 // can be negative
	Sent     int64 // when the frame was made
	Interval int64 // until the next pulse
	Behind   bool  `json:",omitempty"` // the upstream cannot vouch for the topic
}

// A Route says how a subscriber with an id continues in any log that contains Head.
type Route struct {
	ringbuf.Route
	Head ringbuf.Position
}

const (
	headerSize      = 1 + 4
	eventHeaderSize = 8 + 8 + 8 + 2
)

// Heartbeat is the frame that follows a silence.
var Heartbeat = Append(nil, KindHeartbeat, nil)

func appendHeader(dst []byte, kind Kind, size int) []byte {
	return binary.BigEndian.AppendUint32(append(dst, byte(kind)), uint32(size))
}

// Append appends a frame.
func Append(dst []byte, kind Kind, payload []byte) []byte {
	return append(appendHeader(dst, kind, len(payload)), payload...)
}

// JSON returns a frame whose payload is JSON.
func JSON[T Checkpoint | Status | Route | Pulse | uint64](kind Kind, v T) []byte {
	payload, _ := json.Marshal(v) // these types cannot fail
	return Append(nil, kind, payload)
}

// AppendEvent appends an event's frame: epoch, sequence, commit time in Unix milliseconds, the
// length of the origin's id, that id, and the body.
func AppendEvent(dst []byte, e *ringbuf.Event) []byte {
	var id []byte
	if e.OwnID {
		id = e.ID
	}
	dst = appendHeader(dst, KindEvent, eventHeaderSize+len(id)+len(e.Body))
	dst = binary.BigEndian.AppendUint64(dst, e.At.Epoch)
	dst = binary.BigEndian.AppendUint64(dst, e.At.Seq)
	dst = binary.BigEndian.AppendUint64(dst, uint64(e.Commit.UnixMilli()))
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(id)))
	return append(append(dst, id...), e.Body...)
}

// An Event is a decoded event.
type Event struct {
	At ringbuf.Position
	ringbuf.Entry
}

var errEvent = errors.New("malformed event frame")

// ParseEvent decodes the payload of an event's frame. The body is a part of it.
func ParseEvent(p []byte) (e Event, err error) {
	if len(p) < eventHeaderSize {
		return e, errEvent
	}
	body := eventHeaderSize + int(binary.BigEndian.Uint16(p[24:]))
	if body >= len(p) || p[len(p)-1] != '\n' {
		return e, errEvent
	}
	e.At = ringbuf.Position{Epoch: binary.BigEndian.Uint64(p), Seq: binary.BigEndian.Uint64(p[8:])}
	e.Commit = time.UnixMilli(int64(binary.BigEndian.Uint64(p[16:])))
	e.ID, e.Body, e.Settled = string(p[eventHeaderSize:body]), p[body:], true
	if e.ID != "" && !ringbuf.UsableID(e.ID) {
		return e, errEvent
	}
	return e, nil
}

// maxPayload is twice the highest limits.event_bytes, since encoding adds a prefix to each line.
const maxPayload = 128 << 20

// Read returns the next frame. Its memory grows with the bytes that arrive, not the declared size.
func Read(r io.Reader) (kind Kind, payload []byte, err error) {
	var header [headerSize]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return 0, nil, err
	}
	size := binary.BigEndian.Uint32(header[1:])
	if size > maxPayload {
		return 0, nil, fmt.Errorf("a frame has %d bytes; the limit is %d", size, maxPayload)
	}
	for have := 0; have < int(size) && err == nil; have = len(payload) {
		more := min(int(size)-have, max(have, 64<<10))
		payload = slices.Grow(payload, more)[:have+more]
		_, err = io.ReadFull(r, payload[have:])
	}
	return Kind(header[0]), payload, err
}

// StartsWithEvent reports whether p begins with the complete frame of an event.
func StartsWithEvent(p []byte) bool {
	return len(p) >= headerSize && Kind(p[0]) == KindEvent && binary.BigEndian.Uint32(p[1:]) <= uint32(len(p)-headerSize)
}

package topic

import (
	"time"

	"freshet/ringbuf"
)

// An Item is one unit of a stream before it is encoded. It and its ID are valid only during the
// call that gets it. The bytes of its Event never change.
type Item struct {
	Kind  ItemKind
	Topic string // "" for ItemOpen, ItemClose, pulses and moves
	ID    []byte // resumes the stream after this item; nil for ItemClose, pulses and moves

	// Event is set for ItemEvent. An event of the archive has no position and no commit time. A
	// delta has no Wire.
	Event   ringbuf.Event
	InState bool // Event is a value of the state, not the next event of the log

	Type string // of a control event; "" in the ItemOpen of a stream without control events
	Data []byte // of a control event: a JSON object, or empty; of ItemClose: the digits of a move's delay, or empty

	Retry  time.Duration // for ItemOpen and ItemClose: the reconnection delay; 0 = none
	Ending Ending        // for ItemClose
}

// An ItemKind says what an Item is.
type ItemKind uint8

const (
	ItemEvent    ItemKind = iota // an event of the topic, which can be a gap of its origin
	ItemControl                  // a control event for this client
	ItemProgress                 // only moves the client's id
	ItemOpen                     // the first item
	ItemClose                    // the last item, unless the stream is cut inside an event
)

// An Ending is why the relay ends a stream.
type Ending uint8

const (
	notEnding       Ending = iota
	EndingTopic            // all of its topics have ended
	EndingDrain            // the relay drains
	EndingRebalance        // the client is sent to another relay
	EndingLogin            // the login has expired or was revoked
	EndingLoss             // events are gone, and the client cannot be sent a gap
	endingSegment          // the segment is complete; only the SSE encoder sees it
)

// An Encoder gives a stream its wire format.
type Encoder interface {
	// Append appends the item, or nothing if the format omits it. The result is discarded if it
	// does not fit, and the item may then come again, so Append must not count it as sent.
	Append(dst []byte, it *Item) []byte
	// Heartbeat returns what to send after a silence. The caller does not change it.
	Heartbeat() []byte
}

// A compressor is an Encoder whose events can refer to those that it has sent before.
type compressor interface {
	// AppendCompressed replaces Append for the events of topics that Config.Uncompressed does not exclude
	// at that moment. Its result is sent unless Discard is the next call, or the stream is cut.
	AppendCompressed(dst []byte, it *Item) []byte
	Discard()
}

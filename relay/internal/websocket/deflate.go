package websocket

import (
	"encoding/binary"
	"net/http"

	"github.com/gobwas/ws"

	"freshet/relay/topic"
)

const (
	compressedBit = 0x40               // RSV1, in a frame's first byte
	flushMark     = "\x00\x00\xff\xff" // ends every compressed message, and is not sent
	emptyBlock    = "\x00" + flushMark
	storedHeader  = 5 // bytes before the text of a stored block

	// maxChained is the longest message that refers to another, or is referred to. See Config.Deflate.
	maxChained = 2 << 10
	// minMask is the shortest text that is worth a reference.
	minMask = 4
)

// A deflatingEncoder is the encoder of a session with permessage-deflate.
type deflatingEncoder struct {
	*encoder
	offer            Offer
	keepsTopicsApart bool

	// The client's window ends with last.text, once it has all that was appended. Uncompressed messages
	// do not enter the window. beforeLast is what Discard restores.
	last, beforeLast sentEvent
}

// A sentEvent is the message of an event, for the next one to refer to.
type sentEvent struct {
	topic string
	text  []byte // empty = nothing may refer to it
	head  int    // length of the text up to the end of the id
}

// Compress accepts an offer in the headers of the response, and returns the encoder to use instead of
// Encoder. With keepTopicsApart, no event refers to one of another topic.
func (s *Session) Compress(o Offer, response http.Header, keepTopicsApart bool) topic.Encoder {
	map[string][]string(response)["Sec-WebSocket-Extensions"] = []string{o.response()} // see Handshake.Accept
	s.inflater = &inflater{keepsWindow: !o.clientForgets}
	return &deflatingEncoder{encoder: (*encoder)(s), offer: o, keepsTopicsApart: keepTopicsApart}
}

// Discard undoes the last AppendCompressed, whose result is not sent.
func (e *deflatingEncoder) Discard() { e.last, e.beforeLast = e.beforeLast, e.last }

// AppendCompressed is Append for an event that may be compressed.
func (e *deflatingEncoder) AppendCompressed(dst []byte, it *topic.Item) []byte {
	// The uncompressed frame comes first. It stays if there is nothing better.
	event := e.config.cache.get(it)
	start := len(dst)
	dst = event.appendFrame(dst, it)
	text := payloadOf(dst[start:])
	head := len(text) - len(event.members)

	before := e.last
	e.last = sentEvent{topic: it.Topic, text: e.beforeLast.text[:0], head: head}
	e.beforeLast = before
	isChained := len(text) <= maxChained && !e.offer.serverForgets
	if isChained {
		e.last.text = append(e.last.text, text...)
	}

	if isChained && e.mayReferTo(before) {
		end := len(dst)
		dst = append(dst, before.text...) // as scratch space
		text, dictionary := dst[end-len(text):end], dst[end:]
		maskCommonEnds(dictionary[:before.head], text[:head])
		if blocks := e.config.Deflate(dictionary, text); blocks != nil {
			return appendDeflated(dst[:start], nil, blocks)
		}
	} else if e.offer.fitsWindow(len(event.members)) {
		blocks := e.config.Deflate(nil, event.members)
		if blocks != nil && len(blocks) < len(event.members) {
			var buffer [256]byte
			return appendDeflated(dst[:start], append(buffer[:0], text[:head]...), blocks)
		}
	}
	if isChained { // it must enter the window, so that this client can share the next event with the others
		return appendDeflated(dst[:start], e.last.text, []byte(emptyBlock))
	}
	return dst
}

// mayReferTo reports whether the last event may be compressed against the one before it.
func (e *deflatingEncoder) mayReferTo(before sentEvent) bool {
	if e.keepsTopicsApart && before.topic != e.last.topic {
		return false
	}
	return len(before.text) > 0 && e.offer.fitsWindow(len(before.text)+len(e.last.text))
}

// maskCommonEnds overwrites with zeros, which JSON does not have, what two texts both begin and end with.
func maskCommonEnds(a, b []byte) {
	prefix := 0
	for prefix < min(len(a), len(b)) && a[prefix] == b[prefix] {
		prefix++
	}
	if prefix >= minMask {
		clear(a[:prefix])
		clear(b[:prefix])
	}
	suffix := 0
	for prefix+suffix < min(len(a), len(b)) && a[len(a)-1-suffix] == b[len(b)-1-suffix] {
		suffix++
	}
	if suffix >= minMask {
		clear(a[len(a)-suffix:])
		clear(b[len(b)-suffix:])
	}
}

// appendDeflated appends a compressed message: text of less than 64 KiB in a stored block (RFC 1951,
// section 3.2.4), unless it is empty, and then blocks that end with flushMark.
func appendDeflated(dst, stored, blocks []byte) []byte {
	start := len(dst)
	blocks = blocks[:len(blocks)-len(flushMark)]
	if len(stored) == 0 {
		dst = appendHeader(dst, ws.OpText, len(blocks))
	} else {
		dst = append(appendHeader(dst, ws.OpText, storedHeader+len(stored)+len(blocks)), 0)
		dst = binary.LittleEndian.AppendUint16(dst, uint16(len(stored)))
		dst = binary.LittleEndian.AppendUint16(dst, ^uint16(len(stored)))
		dst = append(dst, stored...)
	}
	dst[start] |= compressedBit
	return append(dst, blocks...)
}

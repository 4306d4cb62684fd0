package websocket

import (
	"bytes"
	"encoding/binary"
	"net/http"
	"slices"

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
	// maxRatio limits how much a message shrinks by itself. Engines end a stream's turn by the bytes sent, so
	// a replay of large, repetitive events would otherwise hold its loop for a thousand times as much text.
	maxRatio = 64
	// minMask is the shortest text that is worth a reference.
	minMask = 4
)

// A deflatingEncoder is the encoder of a session with permessage-deflate.
type deflatingEncoder struct {
	*encoder
	offer            Offer
	keepsTopicsApart bool

	// The client's window ends with last, once it has all that was appended. Uncompressed messages
	// do not enter the window. beforeLast is what Discard restores.
	last, beforeLast sentEvent
}

// A sentEvent is the message of an event, for the next one to refer to.
type sentEvent struct {
	topic   string
	head    []byte // the session's own copy of the text before members
	members []byte // of the cachedEvent; nil = nothing may refer to the message
}

func (m *sentEvent) size() int { return len(m.head) + len(m.members) }

func (m *sentEvent) appendTo(dst []byte) []byte { return append(append(dst, m.head...), m.members...) }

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
	event := e.config.cache.get(it)
	frameHead := event.head
	if !event.hasHeadOf(it) {
		frameHead = event.appendHead(dst[len(dst):], it)
	}
	e.last, e.beforeLast = e.beforeLast, e.last
	sent := &e.last
	sent.topic, sent.members = it.Topic, event.members
	sent.head = append(sent.head[:0], payloadOf(frameHead)...)
	isChained := sent.size() <= maxChained && !e.offer.serverForgets
	if !isChained {
		sent.members = nil
	}

	if isChained && e.mayReferTo(&e.beforeLast) {
		dst = slices.Grow(dst, e.beforeLast.size()+sent.size())
		blocks := e.chainedBlocks(event, dst[len(dst):])
		if blocks != nil {
			return appendDeflated(dst, nil, nil, blocks, 0)
		}
	} else if e.offer.fitsWindow(len(event.members)) {
		blocks := e.config.Deflate(nil, event.members)
		if blocks != nil && len(blocks) < len(event.members) {
			return appendDeflated(dst, sent.head, nil, blocks, len(event.members)/maxRatio)
		}
	}
	if isChained { // it must enter the window, so that this client can share the next event with the others
		return appendDeflated(dst, sent.head, sent.members, []byte(emptyBlock), 0)
	}
	return event.appendFrame(dst, it)
}

// A deflatedEvent is an event's blocks for the stream that came first. It spares all streams with the same
// two messages the masking and the lookup, which are a fifth of a delivery in a batch.
type deflatedEvent struct {
	beforeHead, head string
	beforeMembers    []byte
	blocks           []byte
}

func (d *deflatedEvent) isFor(before, sent *sentEvent) bool {
	hasSameHeads := d.head == string(sent.head) && d.beforeHead == string(before.head)
	return hasSameHeads && bytes.Equal(d.beforeMembers, before.members)
}

// chainedBlocks returns the last event, compressed against the one before it, or nil.
func (e *deflatingEncoder) chainedBlocks(event *cachedEvent, scratch []byte) []byte {
	before, sent := &e.beforeLast, &e.last
	first := event.deflated.Load()
	if first != nil && first.isFor(before, sent) {
		return first.blocks
	}
	scratch = sent.appendTo(before.appendTo(scratch))
	dictionary, text := scratch[:before.size()], scratch[before.size():]
	maskCommonEnds(dictionary[:len(before.head)], text[:len(sent.head)])
	blocks := e.config.Deflate(dictionary, text)
	if first == nil && blocks != nil {
		event.deflated.Store(&deflatedEvent{
			beforeHead: string(before.head), beforeMembers: before.members,
			head: string(sent.head), blocks: blocks,
		})
		e.config.cache.count(before.size() + len(sent.head) + len(blocks))
	}
	return blocks
}

// mayReferTo reports whether the last event may be compressed against the one before it.
func (e *deflatingEncoder) mayReferTo(before *sentEvent) bool {
	if e.keepsTopicsApart && before.topic != e.last.topic {
		return false
	}
	return before.members != nil && e.offer.fitsWindow(before.size()+e.last.size())
}

// maskCommonEnds overwrites with zeros, which JSON does not have, what two texts both begin and end with.
func maskCommonEnds(a, b []byte) {
	prefix := commonPrefix(a, b)
	suffix := commonSuffix(a[prefix:], b[prefix:])
	if prefix >= minMask {
		clear(a[:prefix])
		clear(b[:prefix])
	}
	if suffix >= minMask {
		clear(a[len(a)-suffix:])
		clear(b[len(b)-suffix:])
	}
}

// word is how many bytes are compared at once. Heads are compared for every delivery.
const word = 8

func commonPrefix(a, b []byte) (n int) {
	most := min(len(a), len(b))
	for n+word <= most && [word]byte(a[n:]) == [word]byte(b[n:]) {
		n += word
	}
	for n < most && a[n] == b[n] {
		n++
	}
	return n
}

func commonSuffix(a, b []byte) (n int) {
	most := min(len(a), len(b))
	for n+word <= most && [word]byte(a[len(a)-n-word:]) == [word]byte(b[len(b)-n-word:]) {
		n += word
	}
	for n < most && a[len(a)-n-1] == b[len(b)-n-1] {
		n++
	}
	return n
}

// appendDeflated appends a compressed message: head and members, if any, in a stored block of less than
// 64 KiB (RFC 1951, section 3.2.4), and then blocks that end with flushMark. Empty blocks before those
// pad them to about least bytes.
func appendDeflated(dst, head, members, blocks []byte, least int) []byte {
	start, stored := len(dst), len(head)+len(members)
	blocks = blocks[:len(blocks)-len(flushMark)]
	padding := max(0, least-len(blocks)) / len(emptyBlock)
	size := padding*len(emptyBlock) + len(blocks)
	if stored == 0 {
		dst = appendHeader(dst, ws.OpText, size)
	} else {
		dst = append(appendHeader(dst, ws.OpText, storedHeader+stored+size), 0)
		dst = binary.LittleEndian.AppendUint16(dst, uint16(stored))
		dst = binary.LittleEndian.AppendUint16(dst, ^uint16(stored))
		dst = append(append(dst, head...), members...)
	}
	dst[start] |= compressedBit
	for range padding {
		dst = append(dst, emptyBlock...)
	}
	return append(dst, blocks...)
}

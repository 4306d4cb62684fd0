package h2

import (
	"encoding/binary"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// A Conn is one connection. It belongs to one event loop.
type Conn struct {
	// Static after construction.
	scratch *Scratch
	handler Handler
	shared  bool // see Share

	// What is being received.
	partial     []byte          // header block or control frame begun; nil between them
	base        uint32          // length of the header block in partial from earlier frames
	left        uint32          // octets of the frame that are still to come
	continuing  uint32          // stream whose header block continues in CONTINUATION; 0: none
	head        [frameHead]byte // of the frame
	have        uint8           // octets of head, or of the client preface, that have come
	phase       phase
	padding     int16          // of the DATA frame; padUnread: its length is the next octet
	blockFlags  http2.Flags    // of the HEADERS frame that began the block
	settled     bool           // the peer's first SETTINGS have come
	acked       bool           // the peer has acknowledged our SETTINGS
	noTable     bool           // the peer uses no dynamic table any more, so scratch.plain decodes
	tableShrunk bool           // the peer has lowered SETTINGS_HEADER_TABLE_SIZE, and awaits a size update
	decoder     *hpack.Decoder // before noTable, if needed

	// Streams.
	streams  streams
	recent   recent
	lastID   uint32 // highest id so far
	accepted uint32 // highest id that was not refused, which GOAWAY names

	// Windows, in octets.
	send     int32  // how much DATA we can send
	sendNew  int32  // the same for a new stream: the peer's SETTINGS_INITIAL_WINDOW_SIZE
	sendMax  uint32 // the peer's SETTINGS_MAX_FRAME_SIZE
	starved  uint32 // streams that wait for a window to open
	notified uint32 // id of the stream for which Handler.Writable was called last
	recv     int32  // how much DATA the peer can send
	credit   int32  // how much was consumed and not yet given back to recv
	recvNew  int32  // recv of a new stream

	// The end.
	leaving    leaving
	peerGoAway bool  // the peer has sent GOAWAY
	err        error // returned by Receive from now on

	// Answers.
	out      []byte // nil if empty
	budget   [budgets]int32
	refilled uint32 // when that was, in seconds since Scratch.epoch
}

// phase says what the next octet belongs to.
type phase uint8

const (
	inPreface phase = iota
	inHead
	inData
	inFrame // collected in partial
	inSkip  // ignored
)

// leaving says how far Shutdown is.
type leaving uint8

const (
	staying   leaving = iota
	announced         // the first GOAWAY and a PING are sent
	refusing          // the second GOAWAY, with the last stream, is sent
)

// shutdownPing is the data of a PING that follows the first GOAWAY: "freshet!" in ASCII. When the peer has
// answered it, all frames have come that the peer sent before it knew of the GOAWAY.
const shutdownPing uint64 = 0x6672657368657421

// New returns a connection. The client preface must still be received. Output has our SETTINGS.
func New(scratch *Scratch, h Handler) *Conn {
	l := &scratch.limits
	c := &Conn{
		scratch: scratch,
		handler: h,
		send:    initialWindow,
		sendNew: initialWindow,
		sendMax: maxFrame,
		recv:    initialWindow,
		recvNew: initialWindow,
	}
	for i := range c.budget {
		c.budget[i] = int32(l.budget[i].burst)
	}
	settings := [...]http2.Setting{
		{ID: http2.SettingHeaderTableSize, Val: 0},
		{ID: http2.SettingMaxConcurrentStreams, Val: uint32(l.streams)},
		{ID: http2.SettingInitialWindowSize, Val: uint32(l.streamWindow)},
		{ID: http2.SettingMaxHeaderListSize, Val: l.headerList},
		{ID: http2.SettingNoRFC7540Priorities, Val: 1},
	}
	c.out = make([]byte, 0, 64)
	c.out = appendHead(c.out, 6*len(settings), http2.FrameSettings, 0, 0)
	for _, s := range settings {
		c.out = appendSetting(c.out, s.ID, s.Val)
	}
	if more := l.connWindow - initialWindow; more > 0 {
		c.out = appendUpdate(c.out, 0, more)
		c.recv += more
	}
	return c
}

// Share tells the Conn that the peer is a proxy. Call it before Receive. The streams of a proxy belong to
// many clients. So it pays for nothing: otherwise one client could have the connection of all others closed.
func (c *Conn) Share() { c.shared = true }

// Output returns what to send next. It is valid until the next call of a method of the Conn or of its
// streams.
func (c *Conn) Output() []byte { return c.out }

// Flushed removes the first n octets of Output.
func (c *Conn) Flushed(n int) {
	if n == len(c.out) {
		c.out = nil
		return
	}
	c.out = c.out[n:]
}

// Ready reports whether the client's preface has come, including its first SETTINGS.
func (c *Conn) Ready() bool { return c.settled }

// Partial reports whether a header block, or a frame other than DATA, has begun and is not complete.
func (c *Conn) Partial() bool {
	return c.have > 0 || c.continuing != 0 || c.phase == inFrame || c.phase == inSkip || c.phase == inPreface
}

// Each calls f for every open stream, in the order of their ids. f can end any stream.
func (c *Conn) Each(f func(*Stream)) {
	for id := uint32(0); ; {
		i := c.streams.from(id)
		if i == len(c.streams) {
			return
		}
		s := c.streams[i]
		id = s.id + 1
		f(s)
	}
}

// Shutdown ends the connection gracefully (RFC 9113, section 6.8). It sends a GOAWAY that refuses no stream,
// and a PING. When the peer has answered that, a second GOAWAY names the last accepted stream. Later streams
// are ignored; the peer tries them again on another connection. A second call of Shutdown does not wait for
// the answer. Open streams continue. The loop ends them, and closes the connection when it is Done.
func (c *Conn) Shutdown() {
	if c.err != nil {
		return
	}
	switch c.leaving {
	case staying:
		c.leaving = announced
		c.out = appendGoAway(c.out, maxID, http2.ErrCodeNo, "")
		c.out = appendHead(c.out, 8, http2.FramePing, 0, 0)
		c.out = binary.BigEndian.AppendUint64(c.out, shutdownPing)
	case announced:
		c.leaving = refusing
		c.out = appendGoAway(c.out, c.accepted, http2.ErrCodeNo, "")
	}
}

// Done reports whether the connection can be closed after Output is written: it has failed, or one side has
// sent its final GOAWAY and no stream is open.
func (c *Conn) Done() bool {
	return c.err != nil || (c.leaving == refusing || c.peerGoAway) && len(c.streams) == 0
}

// GoAway ends the connection as if the peer had made a mistake: Output gets a GOAWAY with the code and the
// reason, and Receive returns an error from now on. The loop must still call Close.
func (c *Conn) GoAway(code http2.ErrCode, reason string) { _ = c.fail(code, reason) }

// Close ends all streams and calls Handler.Reset for each. It sends nothing, and Output does not change. The
// loop calls it when the transport is closed, or just before.
func (c *Conn) Close(code http2.ErrCode) {
	if c.err == nil {
		c.err = errClosed
	}
	c.partial, c.base, c.decoder = nil, 0, nil
	for len(c.streams) > 0 {
		s := c.streams[len(c.streams)-1]
		c.drop(s, true)
		c.handler.Reset(s, code)
	}
}

// fail ends the connection with GOAWAY. If it has failed before, the first error stays.
func (c *Conn) fail(code http2.ErrCode, reason string) error {
	if c.err == nil {
		c.err = &Error{Code: code, Reason: reason}
		c.out = appendGoAway(c.out, c.accepted, code, reason)
		c.partial, c.base, c.decoder = nil, 0, nil
	}
	return c.err
}

// drop removes a stream from the table. ours says that we have ended it, not the peer.
func (c *Conn) drop(s *Stream, ours bool) {
	c.streams.remove(s)
	c.recent.add(s.id, ours)
	if s.is(starved) {
		c.starved--
	}
	s.flags |= closed
	if c.err == nil {
		c.giveBack(s.held())
	}
}

// streamError resets a stream because of a mistake of the peer (RFC 9113, section 5.4.2).
func (c *Conn) streamError(s *Stream, code http2.ErrCode) error {
	c.out = appendReset(c.out, s.id, code)
	c.drop(s, true)
	c.handler.Reset(s, code)
	return c.spend(resets, 1)
}

// refuse resets a stream that is not in the table.
func (c *Conn) refuse(id uint32, code http2.ErrCode) error {
	c.out = appendReset(c.out, id, code)
	c.recent.add(id, true)
	return c.spend(resets, 1)
}

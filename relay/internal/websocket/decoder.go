package websocket

import (
	"bytes"
	"errors"
	"io"
	"unicode/utf8"

	"github.com/gobwas/ws"
)

// A decoder turns a client's bytes into frames and messages. It holds only bytes that have arrived,
// never the length that a header announces.
type decoder struct {
	unread     []byte
	message    []byte // the fragments so far
	fragmented bool
	compressed bool      // the current message has RSV1 set
	inflater   *inflater // nil = the client may not compress
}

// A frame is a decoded frame. For the last fragment of a message, op is ws.OpText and payload the
// whole message; for earlier ones, op is ws.OpContinuation.
type frame struct {
	op           ws.OpCode
	payload      []byte
	deflatedSize int // of a message that came compressed
}

func (d *decoder) isEmpty() bool { return len(d.unread) == 0 && !d.fragmented }

// next returns the next frame if it is complete, or the closure for a violation. checkSize is asked
// about the size of a message as soon as a header announces it, and again while it is inflated.
func (d *decoder) next(checkSize func(int64) *Closure) (f frame, complete bool, violation *Closure) {
	if len(d.unread) == 0 {
		d.unread = nil
		return f, false, nil
	}
	r := bytes.NewReader(d.unread)
	h, err := ws.ReadHeader(r)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return f, false, nil
	}
	if state := ws.StateServerSide; err == nil {
		if d.fragmented {
			state |= ws.StateFragmented
		}
		beginsMessage := h.OpCode == ws.OpText || h.OpCode == ws.OpBinary
		if beginsMessage && d.inflater != nil {
			d.compressed = h.Rsv1()
			h.Rsv &^= ws.Rsv(true, false, false)
		}
		err = ws.CheckHeader(h, state)
	}
	switch {
	case err != nil:
		violation = &Closure{ws.StatusProtocolError, err.Error()}
	case h.OpCode == ws.OpBinary:
		violation = &Closure{ws.StatusUnsupportedData, "send JSON in text messages, not binary ones"}
	case h.OpCode.IsData():
		violation = checkSize(max(h.Length, h.Length+int64(len(d.message)))) // the sum may overflow
	}
	if violation != nil || int64(r.Len()) < h.Length {
		return f, false, violation
	}
	rest := d.unread[len(d.unread)-r.Len():]
	f, d.unread = frame{op: h.OpCode, payload: rest[:h.Length:h.Length]}, rest[h.Length:]
	ws.Cipher(f.payload, h.Mask, 0)
	switch {
	case h.OpCode.IsControl():
		return f, true, nil
	case !h.Fin:
		d.message, d.fragmented = append(d.message, f.payload...), true
		return frame{op: ws.OpContinuation}, true, nil
	case d.fragmented:
		f = frame{op: ws.OpText, payload: append(d.message, f.payload...)}
		d.message, d.fragmented = nil, false
	}
	if d.compressed {
		f.deflatedSize = len(f.payload)
		f.payload, violation = d.inflater.inflate(f.payload, checkSize)
		if violation != nil {
			return f, false, violation
		}
	}
	if !utf8.Valid(f.payload) {
		return f, false, &Closure{ws.StatusInvalidFramePayloadData, "a text message must be UTF-8"}
	}
	return f, true, nil
}

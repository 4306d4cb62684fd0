package websocket

import (
	"bytes"
	"compress/flate"
	"io"
	"slices"
	"sync"

	"github.com/gobwas/ws"
)

// messageEnd is what a client leaves out of a message, and a final block for the decompressor to stop at.
const messageEnd = flushMark + "\x01" + flushMark

// An inflater decompresses the messages of one client, with a borrowed decompressor.
type inflater struct {
	keepsWindow bool
	window      []byte // the last maxWindow bytes of the client's compressed messages
}

var decompressors = sync.Pool{New: func() any { return flate.NewReader(bytes.NewReader(nil)) }}

// inflate returns the text of a message. checkSize is asked as that grows.
func (f *inflater) inflate(message []byte, checkSize func(int64) *Closure) ([]byte, *Closure) {
	blocks := bytes.NewReader(append(slices.Clip(message), messageEnd...))
	r := decompressors.Get().(io.Reader)
	defer decompressors.Put(r)
	err := r.(flate.Resetter).Reset(blocks, f.window)
	var text bytes.Buffer
	for err == nil {
		_, err = io.CopyN(&text, r, maxWindow)
		violation := checkSize(int64(text.Len()))
		if violation != nil {
			return nil, violation
		}
	}
	// One byte may follow a final block of the client's own (RFC 7692, section 7.2.3.4).
	if err != io.EOF || blocks.Len() > 1+len(messageEnd) {
		return nil, &Closure{ws.StatusInvalidFramePayloadData, "a compressed message must be one valid deflate stream"}
	}
	if f.keepsWindow {
		f.remember(text.Bytes())
	}
	return text.Bytes(), nil
}

// remember adds text to the window, which takes only the memory that it needs: most clients send little.
func (f *inflater) remember(text []byte) {
	text = lastBytes(text, maxWindow)
	kept := lastBytes(f.window, maxWindow-len(text))
	size := len(kept) + len(text)
	if size > cap(f.window) {
		f.window = make([]byte, 0, min(size+size/4, maxWindow))
	}
	f.window = append(append(f.window[:0], kept...), text...)
}

func lastBytes(text []byte, most int) []byte { return text[max(0, len(text)-most):] }

// Package deflatetest reads a relay's compressed WebSocket in tests. It shares no code with the compressors.
package deflatetest

import (
	"bytes"
	"compress/flate"
	"io"

	"github.com/gobwas/ws"
)

// A Decoder is the receiving side of one client.
type Decoder struct {
	Window  int // bytes of earlier messages that it keeps
	history []byte
}

// Forget empties the window, so that a reference to an earlier message is an error.
func (d *Decoder) Forget() { d.history = nil }

// Next reads a frame, and returns its text.
func (d *Decoder) Next(wire io.Reader) (text string, compressed bool, err error) {
	header, err := ws.ReadHeader(wire)
	if err != nil {
		return "", false, err
	}
	payload := make([]byte, header.Length)
	if _, err := io.ReadFull(wire, payload); err != nil || !header.Rsv1() {
		return string(payload), false, err
	}
	const flushAndFinalBlock = "\x00\x00\xff\xff\x03\x00"
	inflated, err := io.ReadAll(flate.NewReaderDict(bytes.NewReader(append(payload, flushAndFinalBlock...)), d.history))
	d.history = append(d.history, inflated...)
	d.history = d.history[max(0, len(d.history)-d.Window):]
	return string(inflated), true, err
}

package websocket

import (
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/gobwas/ws"
)

// Close codes that gobwas/ws has no name for.
const (
	statusServiceRestart ws.StatusCode = 1012
	statusTryAgainLater  ws.StatusCode = 1013
	statusBadGateway     ws.StatusCode = 1014
	statusHTTP           ws.StatusCode = 4000 // plus the HTTP status of the same meaning
)

// A Closure is the content of a close frame.
type Closure struct {
	code   ws.StatusCode // 0 = none
	reason string
}

// Refusal returns the equivalent of an HTTP response. retry is its Retry-After; 0 = none.
func Refusal(status int, detail string, retry time.Duration) *Closure {
	switch {
	case status == http.StatusNoContent:
		return &Closure{ws.StatusNormalClosure, "the topic has ended"}
	case status >= http.StatusInternalServerError:
		return retryAfter(statusTryAgainLater, detail, retry)
	}
	return retryAfter(statusHTTP+ws.StatusCode(status), detail, retry)
}

func retryAfter(code ws.StatusCode, detail string, retry time.Duration) *Closure {
	if retry > 0 {
		detail = fmt.Sprintf("retry=%d %s", retry.Milliseconds(), detail)
	}
	return &Closure{code, detail}
}

func (c *Closure) appendFrame(dst []byte) []byte {
	if c.code == 0 {
		return appendFrame(dst, ws.OpClose, nil)
	}
	const maxReason = ws.MaxControlFramePayloadSize - 2
	reason := strings.ToValidUTF8(c.reason[:min(len(c.reason), maxReason)], "")
	return appendFrame(dst, ws.OpClose, append(binary.BigEndian.AppendUint16(nil, uint16(c.code)), reason...))
}

// echoClose returns the reply to a client's close frame (RFC 6455, section 5.5.1).
func echoClose(payload []byte) *Closure {
	code, reason := ws.ParseCloseFrameData(payload)
	switch err := ws.CheckCloseFrameData(code, reason); {
	case code > ws.StatusRangePrivate.Max:
		return &Closure{ws.StatusProtocolError, "the close code is above 4999"}
	case err == nil, len(payload) == 0, code >= statusServiceRestart && code <= statusBadGateway:
		return &Closure{code: code}
	case err == ws.ErrProtocolInvalidUTF8:
		return &Closure{ws.StatusInvalidFramePayloadData, err.Error()}
	default:
		return &Closure{ws.StatusProtocolError, err.Error()}
	}
}

func appendFrame(dst []byte, op ws.OpCode, payload []byte) []byte {
	return append(appendHeader(dst, op, len(payload)), payload...)
}

func appendHeader(dst []byte, op ws.OpCode, length int) []byte {
	h := ws.Header{Fin: true, OpCode: op, Length: int64(length)}
	dst = slices.Grow(dst, ws.MaxHeaderSize)
	_ = ws.WriteHeaderBuffer(io.Discard, h, dst[len(dst):]) // it builds the header in that buffer
	return dst[:len(dst)+ws.HeaderSize(h)]
}

// payloadOf returns what follows the header of one of the relay's frames (RFC 6455, section 5.2).
func payloadOf(frame []byte) []byte {
	const lengthIn16Bits, lengthIn64Bits = 126, 127
	switch frame[1] {
	case lengthIn16Bits:
		return frame[4:]
	case lengthIn64Bits:
		return frame[10:]
	}
	return frame[2:]
}

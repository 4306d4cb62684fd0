package netloop

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"

	"golang.org/x/net/http2"

	"freshet/relay/clients"
)

// greetingBytes is how much of a new connection is examined before its handshake. A browser's
// ClientHello has about 2 KiB.
const greetingBytes = 16 << 10

// hasClientHello reports whether crypto/tls can respond to these bytes without waiting for more. The
// message may span several records (RFC 8446 5.1). What is not TLS is complete, and fails at once.
func hasClientHello(sent []byte) bool {
	const (
		recordHeader    = 5
		messageHeader   = 4
		alertRecord     = 21
		handshakeRecord = 22
	)
	header := make([]byte, 0, messageHeader)
	received := 0 // of the message
	for isFirst := true; len(sent) >= recordHeader; isFirst = false {
		kind, size := sent[0], int(binary.BigEndian.Uint16(sent[3:]))
		if kind != handshakeRecord {
			return isFirst && kind != alertRecord // in other cases crypto/tls may read on
		}
		sent = sent[recordHeader:]
		if len(sent) < size {
			return false
		}
		header = append(header, sent[:min(size, messageHeader-len(header))]...)
		received += size
		sent = sent[size:]
		if len(header) < messageHeader {
			continue
		}
		bodyBytes := int(binary.BigEndian.Uint32(header) & 0xffffff)
		if received >= messageHeader+bodyBytes {
			return true
		}
	}
	return false
}

// hasFirstLine reports whether conn.sniff can tell the protocol from these bytes.
func hasFirstLine(sent []byte) bool {
	isPartOfPreface := len(sent) < len(http2.ClientPreface) && strings.HasPrefix(http2.ClientPreface, string(sent))
	return !isPartOfPreface && bytes.IndexByte(sent, '\n') >= 0
}

var errIncomplete = errors.New("netloop: more bytes are needed")

// parseProxyHeader is clients.ReadHeader for the bytes that have come so far. size is 0 if they
// begin with no header. The error is errIncomplete if it takes more of them to tell.
func parseProxyHeader(sent []byte) (client net.Addr, size int, err error) {
	source := partialReader{unread: sent}
	client, rest, err := clients.ReadHeader(&source)
	switch {
	case source.ranOut:
		return nil, 0, errIncomplete
	case err != nil:
		return nil, 0, err
	}
	return client, len(sent) - len(source.unread) - len(rest), nil
}

// A partialReader notes whether its caller wanted more than it has.
type partialReader struct {
	unread []byte
	ranOut bool
}

func (r *partialReader) Read(p []byte) (int, error) {
	if len(r.unread) == 0 {
		r.ranOut = true
		return 0, io.EOF
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

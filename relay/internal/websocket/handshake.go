package websocket

import (
	"cmp"
	"crypto/sha1"
	"encoding/base64"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"golang.org/x/net/http/httpguts"
)

const (
	// Version is the only value of Sec-WebSocket-Version that is accepted.
	Version = "13"

	subprotocol = "freshet"
	tokenPrefix = "bearer." // of the subprotocol that carries a token, as browsers cannot set headers
	acceptGUID  = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
)

// ErrVersion calls for a 426 that names Version (RFC 6455, section 4.2.2).
var ErrVersion = errors.New("the header Sec-WebSocket-Version must be " + Version)

// A Handshake is a client's valid opening handshake.
type Handshake struct {
	Token string // offered as a subprotocol; "" = none

	key      string // "" = an extended CONNECT
	protocol string // to confirm; "" = none
}

// Requested reports whether r asks for a WebSocket, or did before a proxy dropped its Upgrade.
func Requested(r *http.Request) bool {
	return IsConnect(r) || r.Method == http.MethodGet && (hasUpgrade(r) || r.Header["Sec-Websocket-Key"] != nil)
}

// IsConnect reports whether r asks for a WebSocket on a stream of HTTP/3 (RFC 9220). quic-go always
// advertises that, and puts :protocol into Proto.
func IsConnect(r *http.Request) bool { return r.Method == http.MethodConnect && r.Proto == "websocket" }

func hasUpgrade(r *http.Request) bool {
	return httpguts.HeaderValuesContainsToken(r.Header["Upgrade"], "websocket")
}

// ParseHandshake validates a request for a WebSocket (RFC 6455, section 4.2.1).
func ParseHandshake(r *http.Request) (Handshake, error) {
	h := Handshake{key: r.Header.Get("Sec-Websocket-Key")}
	nonce, err := base64.StdEncoding.DecodeString(h.key)
	switch {
	case IsConnect(r) && r.Header.Get("Sec-Websocket-Version") == Version:
		h.key = ""
	case IsConnect(r):
		return h, ErrVersion
	case r.ProtoMajor != 1 || r.ProtoMinor < 1:
		return h, errors.New("a WebSocket needs HTTP/1.1, also between a proxy and the relay")
	case !hasUpgrade(r):
		return h, errors.New(`the header "Upgrade: websocket" is missing; a proxy must forward it`)
	case !httpguts.HeaderValuesContainsToken(r.Header["Connection"], "upgrade"):
		return h, errors.New(`the header "Connection: Upgrade" is missing; a proxy must forward it`)
	case r.Header.Get("Sec-Websocket-Version") != Version:
		return h, ErrVersion
	case err != nil || len(nonce) != 16:
		return h, errors.New("the header Sec-WebSocket-Key must be 16 bytes in base64")
	case r.ContentLength != 0:
		return h, errors.New("a WebSocket handshake must not have a body")
	}
	for offer := range strings.SplitSeq(strings.Join(r.Header["Sec-Websocket-Protocol"], ","), ",") {
		offer = strings.TrimSpace(offer)
		if offer == subprotocol {
			h.protocol = offer
		} else if token, ok := strings.CutPrefix(offer, tokenPrefix); ok {
			h.Token, err = url.PathUnescape(token)
			if err != nil || !httpguts.ValidHeaderFieldValue(h.Token) {
				return h, errors.New("the token in Sec-WebSocket-Protocol must be percent-encoded text")
			}
			h.protocol = cmp.Or(h.protocol, offer) // a browser fails unless one offer is confirmed
		}
	}
	return h, nil
}

// Accept sets the headers of the response.
func (h Handshake) Accept(header http.Header) {
	// Spelled as in the RFC, because some embedded clients compare names exactly.
	fields := map[string][]string(header)
	if h.key != "" {
		sum := sha1.Sum([]byte(h.key + acceptGUID))
		header.Set("Upgrade", "websocket")
		header.Set("Connection", "Upgrade")
		fields["Sec-WebSocket-Accept"] = []string{base64.StdEncoding.EncodeToString(sum[:])}
	}
	if h.protocol != "" {
		fields["Sec-WebSocket-Protocol"] = []string{h.protocol}
	}
}

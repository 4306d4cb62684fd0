//go:build linux

package crowd

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"

	"golang.org/x/net/http2"
)

// A tcpTransport makes requests on one connection, one after the other. Unlike an http.Transport, it
// has no goroutines, and small buffers.
type tcpTransport struct {
	conn     net.Conn
	secure   *tls.Config // nil = plain
	protocol string      // Crowd.Protocol

	send func(*http.Request) (*http.Response, error) // nil before the first request
}

// RoundTrip closes the connection if the request's context ends before the response's body is closed.
func (t *tcpTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	keepOpen := context.AfterFunc(request.Context(), func() { t.conn.Close() })
	if t.send == nil {
		// In a goroutine of its own, or the viewer would keep the large stack of a key exchange.
		negotiated := make(chan error)
		go func() { negotiated <- t.negotiate() }()
		if err := <-negotiated; err != nil {
			return nil, err
		}
	}
	response, err := t.send(request)
	if err != nil {
		return nil, err
	}
	response.Body = responseBody{response.Body, keepOpen}
	return response, nil
}

func (t *tcpTransport) negotiate() error {
	conn, isHTTP2 := t.conn, t.protocol == "h2c"
	if t.secure != nil {
		t.secure.NextProtos = offeredProtocols[t.protocol]
		secured := tls.Client(conn, t.secure)
		if err := secured.Handshake(); err != nil {
			return err
		}
		conn, isHTTP2 = secured, secured.ConnectionState().NegotiatedProtocol == http2.NextProtoTLS
	}
	switch {
	case isHTTP2:
		t.send = newHTTP2Conn(conn).send
	case t.protocol == "h2":
		return errors.New("the server does not offer HTTP/2")
	default:
		t.send = http1Conn{conn, bufio.NewReaderSize(conn, 1<<10)}.send
	}
	return nil
}

// offeredProtocols has the ALPN names for each Crowd.Protocol.
var offeredProtocols = map[string][]string{"": {"h2", "http/1.1"}, "h1": {"http/1.1"}, "h2": {"h2"}}

type responseBody struct {
	io.Reader
	keepOpen func() bool
}

func (b responseBody) Close() error {
	b.keepOpen()
	return nil
}

type http1Conn struct {
	out io.Writer
	in  *bufio.Reader
}

func (c http1Conn) send(request *http.Request) (*http.Response, error) {
	if err := request.Write(c.out); err != nil {
		return nil, err
	}
	for {
		response, err := http.ReadResponse(c.in, request)
		if err != nil || response.StatusCode >= http.StatusOK {
			return response, err
		}
	}
}

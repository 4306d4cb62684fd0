//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"
)

const http3Name = "freshet HTTP/3"

// freshetOverHTTP3 is the same relay, with the same settings. Only its viewers differ.
func freshetOverHTTP3(relay contender) contender {
	return contender{name: http3Name, transport: overHTTP3, start: relay.start}
}

// An http3Viewer has one stream, on a QUIC connection with a socket of its own.
type http3Viewer struct {
	audience *audience
	body     io.Reader
	stream   stream
	buffer   [1024]byte
}

// joinHTTP3 reads until the stream is open. The connection is closed when ctx ends.
func (a *audience) joinHTTP3(ctx context.Context, path string) (viewer, error) {
	config := clientTLS.Clone()
	config.NextProtos = []string{http3.NextProtoH3}
	conn, err := quic.DialAddr(ctx, a.address, config, &quic.Config{HandshakeIdleTimeout: stallLimit})
	if err != nil {
		return nil, err
	}
	disconnect := func() { _ = conn.CloseWithError(quic.ApplicationErrorCode(http3.ErrCodeNoError), "") }
	context.AfterFunc(ctx, disconnect)
	deadline := time.AfterFunc(stallLimit, disconnect)
	defer deadline.Stop()

	path, headers := a.streamRequest(path)
	request, err := http.NewRequest(http.MethodGet, "https://"+a.address+path, nil)
	if err != nil {
		return nil, err
	}
	for _, field := range headers {
		request.Header.Set(field[0], field[1])
	}
	response, err := (&http3.Transport{DisableCompression: true}).NewClientConn(conn).RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("subscribe: status %d", response.StatusCode)
	}
	v := &http3Viewer{audience: a, body: response.Body}
	if response.Header.Get("Content-Encoding") == "gzip" {
		v.stream.gzip = new(gunzipper)
	}
	return v, awaitOpen(v, &v.stream)
}

func (v *http3Viewer) step() error {
	n, err := v.body.Read(v.buffer[:])
	if err != nil {
		return err
	}
	return v.audience.receive(&v.stream, v.buffer[:n])
}

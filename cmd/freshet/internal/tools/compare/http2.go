//go:build linux

package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"slices"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// A connection is an HTTP/2 client for one goroutine at a time.
type connection struct {
	audience *audience
	tls      *tls.Conn
	framer   *http2.Framer // writes to out
	out      bytes.Buffer
	encoder  *hpack.Encoder // writes to header
	header   bytes.Buffer
	streams  []*stream
}

// connect opens a connection with one stream. It is closed when ctx ends.
func (a *audience) connect(ctx context.Context, path string) (*connection, error) {
	return a.connectAfter(ctx, path, func() {})
}

// connectAfter is connect with a call of wait between computing the ClientHello and dialing.
func (a *audience) connectAfter(ctx context.Context, path string, wait func()) (*connection, error) {
	conn, err := a.dialTLS(ctx, clientTLS, wait)
	if err != nil {
		return nil, err
	}
	c := &connection{audience: a, tls: conn}
	c.encoder = hpack.NewEncoder(&c.header)
	c.framer = http2.NewFramer(&c.out, c.tls)
	c.framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	c.framer.SetReuseFrames()
	const window = 1 << 30 // more than a trial sends on one connection
	c.out.WriteString(http2.ClientPreface)
	_ = c.framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: window})
	_ = c.framer.WriteWindowUpdate(0, window)
	if err := c.subscribe(path); err != nil {
		conn.NetConn().Close()
		return nil, err
	}
	return c, nil
}

// subscribe adds a stream and reads until it is open.
func (c *connection) subscribe(path string) error {
	_ = c.tls.SetDeadline(time.Now().Add(stallLimit))
	defer c.tls.SetDeadline(time.Time{})
	c.header.Reset()
	path, accepted := c.audience.streamRequest(path)
	pseudo := [][2]string{{":method", "GET"}, {":scheme", "https"}, {":authority", c.audience.address}, {":path", path}}
	for _, field := range append(pseudo, accepted...) {
		_ = c.encoder.WriteField(hpack.HeaderField{Name: field[0], Value: field[1]})
	}
	s := &stream{}
	c.streams = append(c.streams, s)
	err := c.framer.WriteHeaders(http2.HeadersFrameParam{
		StreamID: uint32(2*len(c.streams) - 1), BlockFragment: c.header.Bytes(), EndHeaders: true, EndStream: true,
	})
	if err != nil {
		return err
	}
	return awaitOpen(c, s)
}

// watch reads until the connection ends.
func (c *connection) watch() { c.audience.watch(c) }

// step sends pending frames and handles one from the server.
func (c *connection) step() error {
	if _, err := c.out.WriteTo(c.tls); err != nil {
		return err
	}
	frame, err := c.framer.ReadFrame()
	if err != nil {
		return err
	}
	switch f := frame.(type) {
	case *http2.DataFrame:
		if f.StreamEnded() || int(f.StreamID/2) >= len(c.streams) {
			return fmt.Errorf("stream %d: %w", f.StreamID, io.ErrUnexpectedEOF)
		}
		return c.audience.receive(c.streams[f.StreamID/2], f.Data())
	case *http2.MetaHeadersFrame:
		if status := f.PseudoValue("status"); status != "200" {
			return fmt.Errorf("subscribe: status %s", status)
		}
		isGzip := func(h hpack.HeaderField) bool { return h.Name == "content-encoding" && h.Value == "gzip" }
		if slices.ContainsFunc(f.Fields, isGzip) {
			c.streams[len(c.streams)-1].gzip = new(gunzipper)
		}
	case *http2.SettingsFrame:
		if size, ok := f.Value(http2.SettingHeaderTableSize); ok {
			c.encoder.SetMaxDynamicTableSize(size)
		}
		if !f.IsAck() {
			return c.framer.WriteSettingsAck()
		}
	case *http2.PingFrame:
		return c.framer.WritePing(true, f.Data)
	case *http2.RSTStreamFrame:
		return fmt.Errorf("the server reset a stream: %v", f.ErrCode)
	case *http2.GoAwayFrame:
		return fmt.Errorf("the server sent GOAWAY: %v %q", f.ErrCode, f.DebugData())
	}
	return nil
}

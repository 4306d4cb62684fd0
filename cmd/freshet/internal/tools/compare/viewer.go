//go:build linux

package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// An audience is the viewers of one trial.
type audience struct {
	address   string
	fromState bool          // streams are open at their first event, which may have any number
	browser   bool          // requests ask for gzip and pulses
	deflates  bool          // WebSockets offer permessage-deflate
	options   string        // further parameters of a browser, each after "&"
	roundTrip time.Duration // that is added to each TLS handshake
	fail      func(error)   // reports a broken connection or a wrong event

	delivered atomic.Int64
	received  atomic.Int64 // bytes of streams

	mu         sync.Mutex
	deliveries []delivery
}

type delivery struct {
	number  int64
	latency time.Duration
}

// takeDeliveries returns the deliveries since the previous call.
func (a *audience) takeDeliveries() []delivery {
	a.mu.Lock()
	defer a.mu.Unlock()
	taken := a.deliveries
	a.deliveries = nil
	return taken
}

// A stream checks the events of one viewer.
type stream struct {
	last    []int64 // number of each lane's latest event
	partial []byte
	open    bool
	gzip    *gunzipper // nil = the response is not compressed

	check func(block []byte) error // replaces that of numbered events; nil = none
}

// receive takes the next bytes of a stream, cut anywhere.
func (a *audience) receive(s *stream, p []byte) error {
	a.received.Add(int64(len(p)))
	if s.gzip != nil {
		var err error
		if p, err = s.gzip.decode(p); err != nil {
			return err
		}
	}
	s.partial = append(s.partial, p...)
	rest := s.partial
	for {
		block, after, complete := bytes.Cut(rest, []byte("\n\n"))
		if !complete {
			s.partial = append(s.partial[:0], rest...)
			return nil
		}
		rest = after
		if s.check != nil {
			if err := s.check(block); err != nil {
				return err
			}
			continue
		}
		_, data, isEvent := bytes.Cut(block, []byte("data: #"))
		s.open = s.open || isEvent || !a.fromState
		if !isEvent {
			continue
		}
		data, _, _ = bytes.Cut(data, []byte("\n"))
		if err := a.count(s, data); err != nil {
			return err
		}
	}
}

// count checks and records a delivery. data follows the event's "#".
func (a *audience) count(s *stream, data []byte) error {
	if len(data)+1 != eventBytes {
		return fmt.Errorf("an event has %d bytes instead of %d", len(data)+1, eventBytes)
	}
	number, badNumber := strconv.ParseInt(string(data[:9]), 10, 64)
	due, badTime := strconv.ParseInt(string(data[10:29]), 10, 64)
	lane, badLane := strconv.ParseUint(string(data[30:33]), 10, 8)
	if err := errors.Join(badNumber, badTime, badLane); err != nil {
		return err
	}
	for len(s.last) <= int(lane) {
		s.last = append(s.last, 0)
	}
	if last := s.last[lane]; number != last+1 && !(a.fromState && last == 0) {
		return fmt.Errorf("event %d followed event %d", number, last)
	}
	s.last[lane] = number
	latency := time.Since(time.Unix(0, due))
	a.mu.Lock()
	a.deliveries = append(a.deliveries, delivery{number, latency})
	a.mu.Unlock()
	a.delivered.Add(1)
	return nil
}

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

// X25519 is the key exchange that both servers have: OpenSSL 3.0 has no post-quantum one.
var clientTLS = &tls.Config{
	InsecureSkipVerify: true, ServerName: "localhost", NextProtos: []string{"h2"},
	MinVersion: tls.VersionTLS13, CurvePreferences: []tls.CurveID{tls.X25519},
	ClientSessionCache: discardTickets{},
}

// discardTickets makes the client ask for a session ticket, like a browser, but never resume.
type discardTickets struct{}

func (discardTickets) Get(string) (*tls.ClientSessionState, bool) { return nil, false }
func (discardTickets) Put(string, *tls.ClientSessionState)        {}

// connect opens a connection with one stream. It is closed when ctx ends.
func (a *audience) connect(ctx context.Context, path string) (*connection, error) {
	return a.connectAfter(ctx, path, func() {})
}

// A lateConn dials when the ClientHello is written, and delays the response to it.
type lateConn struct {
	net.Conn
	dial  func() (net.Conn, error)
	delay time.Duration
}

func (c *lateConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	time.Sleep(c.delay)
	c.delay = 0
	return n, err
}

func (c *lateConn) Write(p []byte) (n int, err error) {
	if c.Conn == nil {
		if c.Conn, err = c.dial(); err != nil {
			return 0, err
		}
	}
	return c.Conn.Write(p)
}

// connectAfter is connect with a call of wait between computing the ClientHello and dialing.
func (a *audience) connectAfter(ctx context.Context, path string, wait func()) (*connection, error) {
	tcp := &lateConn{delay: a.roundTrip, dial: func() (net.Conn, error) {
		wait()
		tcp, err := (&net.Dialer{Timeout: stallLimit, KeepAlive: -1}).DialContext(ctx, "tcp", a.address)
		if err == nil {
			closeWith(ctx, tcp)
			_ = tcp.SetDeadline(time.Now().Add(stallLimit))
		}
		return tcp, err
	}}
	c := &connection{audience: a, tls: tls.Client(tcp, clientTLS)}
	if err := c.tls.Handshake(); err != nil {
		if tcp.Conn != nil {
			tcp.Close()
		}
		return nil, err
	}
	c.encoder = hpack.NewEncoder(&c.header)
	c.framer = http2.NewFramer(&c.out, c.tls)
	c.framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	c.framer.SetReuseFrames()
	const window = 1 << 30 // more than a trial sends on one connection
	c.out.WriteString(http2.ClientPreface)
	_ = c.framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: window})
	_ = c.framer.WriteWindowUpdate(0, window)
	if err := c.subscribe(path); err != nil {
		tcp.Close()
		return nil, err
	}
	return c, nil
}

// closeWith resets tcp when ctx ends, which leaves no port in TIME_WAIT for the next trial.
func closeWith(ctx context.Context, tcp net.Conn) {
	_ = tcp.(*net.TCPConn).SetLinger(0)
	context.AfterFunc(ctx, func() { tcp.Close() })
}

// subscribe adds a stream and reads until it is open.
func (c *connection) subscribe(path string) error {
	_ = c.tls.SetDeadline(time.Now().Add(stallLimit))
	defer c.tls.SetDeadline(time.Time{})
	c.header.Reset()
	accepted := [][2]string{{"accept", "text/event-stream"}}
	if c.audience.browser {
		path += withPulses + c.audience.options
		accepted = append(accepted, [2]string{"accept-encoding", "gzip, deflate, br, zstd"})
	}
	pseudo := [][2]string{{":method", "GET"}, {":scheme", "https"}, {":authority", c.audience.address}, {":path", path}}
	for _, field := range append(pseudo, accepted...) {
		_ = c.encoder.WriteField(hpack.HeaderField{Name: field[0], Value: field[1]})
	}
	s := &stream{}
	c.streams = append(c.streams, s)
	err := c.framer.WriteHeaders(http2.HeadersFrameParam{
		StreamID: uint32(2*len(c.streams) - 1), BlockFragment: c.header.Bytes(), EndHeaders: true, EndStream: true,
	})
	for err == nil && !s.open {
		err = c.step()
	}
	return err
}

// watch reads until the connection ends.
func (c *connection) watch() {
	for {
		if err := c.step(); err != nil {
			c.audience.fail(fmt.Errorf("viewer: %w", err))
			return
		}
	}
}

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

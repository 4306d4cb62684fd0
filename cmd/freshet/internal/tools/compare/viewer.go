//go:build linux

package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"time"
)

// A transport is how viewers connect. All have TLS 1.3.
type transport int

const (
	overHTTP2 transport = iota
	overHTTP3
	overWebSocket
)

// A viewer is a client's connection. It is not safe for concurrent use.
type viewer interface {
	// step reads once, and checks the events in what it got.
	step() error
}

// join opens a viewer with one subscription, which lasts until ctx ends. It calls wait just before it dials.
func (a *audience) join(ctx context.Context, path string, wait func()) (viewer, error) {
	switch a.transport {
	case overHTTP3:
		wait()
		return a.joinHTTP3(ctx, path)
	case overWebSocket:
		return a.joinWebSocket(ctx, path, wait)
	default:
		return a.connectAfter(ctx, path, wait)
	}
}

// awaitOpen reads until one of a viewer's streams is open.
func awaitOpen(v viewer, s *stream) error {
	for !s.open {
		if err := v.step(); err != nil {
			return err
		}
	}
	return nil
}

// watch reads until the viewer's connection ends.
func (a *audience) watch(v viewer) {
	for {
		if err := v.step(); err != nil {
			a.fail(fmt.Errorf("viewer: %w", err))
			return
		}
	}
}

// streamRequest returns the path and the headers of an SSE request.
func (a *audience) streamRequest(path string) (string, [][2]string) {
	headers := [][2]string{{"accept", "text/event-stream"}}
	if !a.browser {
		return path, headers
	}
	separator := "?"
	if strings.Contains(path, "?") {
		separator = "&"
	}
	headers = append(headers, [2]string{"accept-encoding", "gzip, deflate, br, zstd"})
	return path + separator + "pulse=true" + a.options, headers
}

// X25519 is the key exchange that all servers have: OpenSSL 3.0 has no post-quantum one.
var clientTLS = &tls.Config{
	InsecureSkipVerify: true, ServerName: "localhost", NextProtos: []string{"h2"},
	MinVersion: tls.VersionTLS13, CurvePreferences: []tls.CurveID{tls.X25519},
	ClientSessionCache: discardTickets{},
}

// discardTickets makes the client ask for a session ticket, like a browser, but never resume.
type discardTickets struct{}

func (discardTickets) Get(string) (*tls.ClientSessionState, bool) { return nil, false }
func (discardTickets) Put(string, *tls.ClientSessionState)        {}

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

// dialTLS calls wait between computing the ClientHello and dialing. The connection has a deadline,
// which the caller clears, and is closed when ctx ends.
func (a *audience) dialTLS(ctx context.Context, config *tls.Config, wait func()) (*tls.Conn, error) {
	tcp := &lateConn{delay: a.roundTrip, dial: func() (net.Conn, error) {
		wait()
		tcp, err := (&net.Dialer{Timeout: stallLimit, KeepAlive: -1}).DialContext(ctx, "tcp", a.address)
		if err == nil {
			closeWith(ctx, tcp)
			_ = tcp.SetDeadline(time.Now().Add(stallLimit))
		}
		return tcp, err
	}}
	conn := tls.Client(tcp, config)
	if err := conn.Handshake(); err != nil {
		if tcp.Conn != nil {
			tcp.Close()
		}
		return nil, err
	}
	return conn, nil
}

// closeWith resets tcp when ctx ends, which leaves no port in TIME_WAIT for the next trial.
func closeWith(ctx context.Context, tcp net.Conn) {
	_ = tcp.(*net.TCPConn).SetLinger(0)
	context.AfterFunc(ctx, func() { tcp.Close() })
}

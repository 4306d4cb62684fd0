package mirror

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/http/httptrace"
	"os"
	"sync/atomic"
	"time"
)

const (
	pingAfter = 2 * time.Second // of silence on a connection
	// silentSeconds end a connection. They are counted one by one, so a pause of this process is only one.
	silentSeconds = 5
	// pingTimeout is long, since on a slow path the response to a ping waits behind other frames.
	pingTimeout = time.Minute
)

// A watchedConn fails when an HTTP/2 connection is silent in spite of pings. Any byte is a sign of life.
type watchedConn struct {
	net.Conn
	hasPings atomic.Bool
}

func (c *watchedConn) Read(p []byte) (int, error) {
	for range silentSeconds {
		if c.hasPings.Load() {
			c.limitRead()
		}
		n, err := c.Conn.Read(p)
		if !c.hasPings.Load() || !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		if n > 0 {
			return n, nil
		}
	}
	return 0, errSilent
}

func (c *watchedConn) limitRead() {
	_ = c.SetReadDeadline(time.Now().Add(time.Second)) // the read of a closed connection fails anyway
}

// watchConnection returns the context for a request, whose connection is watched if it speaks HTTP/2.
func watchConnection(ctx context.Context, t *http.Transport) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) {
		conn, isHTTP2 := got.Conn, t.Protocols.UnencryptedHTTP2()
		for secure, ok := conn.(*tls.Conn); ok; secure, ok = conn.(*tls.Conn) { // twice through an HTTPS proxy
			isHTTP2 = isHTTP2 || secure.ConnectionState().NegotiatedProtocol == "h2"
			conn = secure.NetConn()
		}
		if c, ok := conn.(*watchedConn); ok && isHTTP2 && !c.hasPings.Swap(true) {
			c.limitRead() // one is under way
		}
	}})
}

package access

import (
	"context"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
)

// A lossyConn drops all writes once it is dead, as after a NAT gateway has forgotten it.
type lossyConn struct {
	net.Conn
	isDead atomic.Bool
}

func (c *lossyConn) Write(p []byte) (int, error) {
	if c.isDead.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func TestQuestionsLeaveADeadHTTP2Connection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := mustNew(t, Config{Ask: "http://127.0.0.1/may"})
		allow := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
		var newest atomic.Pointer[lossyConn]
		transport := a.rules.Load().config.Transport.(*http.Transport)
		transport.Protocols = new(http.Protocols)
		transport.Protocols.SetUnencryptedHTTP2(true)
		transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
			client, server := net.Pipe()
			t.Cleanup(func() { server.Close() })
			go new(http2.Server).ServeConn(server, &http2.ServeConnOpts{Handler: allow})
			conn := &lossyConn{Conn: client}
			newest.Store(conn)
			return conn, nil
		}
		read := func(session int) Verdict {
			return a.wait(t, a.request(Read, "a", "", "Cookie: session="+strconv.Itoa(session)))
		}

		expect(t, "at first", read(0), "allowed")
		newest.Load().isDead.Store(true)
		died := time.Now()
		expect(t, "on the dead connection", read(1), "later, application_silent")
		time.Sleep(16*time.Second - time.Since(died))
		expect(t, "after 16 s", read(2), "allowed")
	})
}

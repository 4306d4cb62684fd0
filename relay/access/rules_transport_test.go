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

	"freshet/cluster/faultnet"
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
		host := faultnet.New().Host("app")
		listener, err := host.Listen(t.Context(), "tcp", ":80")
		if err != nil {
			t.Fatal(err)
		}
		var http2 http.Protocols
		http2.SetUnencryptedHTTP2(true)
		allow := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
		server := &http.Server{Handler: allow, Protocols: &http2}
		go server.Serve(listener)
		defer server.Close()

		a := mustNew(t, Config{Ask: "http://127.0.0.1/may"})
		var newest atomic.Pointer[lossyConn]
		transport := a.rules.Load().config.Transport.(*http.Transport)
		defer transport.CloseIdleConnections()
		transport.Protocols = &http2
		transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
			client, err := host.Dial(ctx, network, "app:80")
			if err != nil {
				return nil, err
			}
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

package h3

import (
	"bufio"
	"context"
	"crypto/tls"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/quic-go/quic-go"
)

// A crowd is many clients that share ten addresses, each with a connection of its own and one stream of the topic.
type crowd struct {
	t       testing.TB
	network *network
	sockets []*quic.Transport // that of client i is i modulo their number
	conns   []*quic.Conn
	streams []*subscription
}

// crowd has so many clients connect at once and subscribe.
func (p *puppet) crowd(nw *network, conns int) *crowd {
	p.t.Helper()
	c := &crowd{t: p.t, network: nw, sockets: make([]*quic.Transport, 10), conns: make([]*quic.Conn, conns), streams: make([]*subscription, conns)}
	for i := range c.sockets {
		// Random ids would collide among the clients of a socket too.
		c.sockets[i] = &quic.Transport{Conn: nw.endpoint(p.t, byte(2+i)), ConnectionIDGenerator: newConnectionIDs()}
	}
	config := &tls.Config{ServerName: "localhost", NextProtos: []string{"h3"}, InsecureSkipVerify: true,
		CurvePreferences: []tls.CurveID{tls.CurveP256}} // the cheapest of handshakes: it is not what is tested
	ctx := context.Background()
	c.each(func(i int) (err error) {
		if c.conns[i], err = c.sockets[i%len(c.sockets)].Dial(ctx, p.addr, config, &quic.Config{}); err != nil {
			return err
		}
		one := &client{t: p.t, conn: c.conns[i], http: newClientConn(c.conns[i]), url: "https://localhost"}
		res, err := one.do(ctx, http.MethodGet, "/topic", nil)
		if err == nil {
			c.streams[i] = &subscription{t: p.t, response: res, lines: bufio.NewReaderSize(res.Body, 64)}
		}
		return err
	})
	return c
}

// each runs do for all clients at once.
func (c *crowd) each(do func(i int) error) {
	c.t.Helper()
	var all sync.WaitGroup
	var failed atomic.Bool
	for i := range c.conns {
		all.Go(func() {
			if err := do(i); err != nil {
				c.t.Errorf("client %d: %v", i, err)
				failed.Store(true)
			}
		})
	}
	all.Wait()
	if failed.Load() {
		c.t.FailNow()
	}
}

// close takes all clients away, which say nothing.
func (c *crowd) close() {
	for _, s := range c.sockets {
		c.network.Cut(s.Conn.LocalAddr(), true)
		s.Close()
		s.Conn.Close()
		c.network.Cut(s.Conn.LocalAddr(), false)
	}
	for _, s := range c.streams {
		s.response.Body.Close() // net/http3's client has a goroutine for each until then
	}
}

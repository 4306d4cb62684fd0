package netloop

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"freshet/relay/clients"
	"freshet/relay/push"
)

var rigProxies = clients.Proxies{netip.MustParsePrefix("192.0.2.1/32")}

func TestProxyMayIdleOverHTTP2(t *testing.T) {
	r := newRig(t, &Engine{Options: push.Options{Proxies: rigProxies}})
	c := r.connect()
	c.request(1, "/")
	c.frames()
	r.pass(610 * time.Second)
	want(t, c)
	r.pass(11 * time.Second)
	want(t, c, "GOAWAY NO_ERROR")
}

func TestProxyMayIdleOverHTTP1(t *testing.T) {
	for idle, proxies := range map[time.Duration]clients.Proxies{3 * time.Minute: nil, 620 * time.Second: rigProxies} {
		synctest.Test(t, func(t *testing.T) {
			e := &Engine{Options: push.Options{Proxies: proxies, Handler: http.NotFoundHandler()}}
			e.setup()
			go e.http1.Serve(e.inProcess)
			defer e.http1.Close()
			client, server := net.Pipe()
			c := newConn(e, inProcess{}, server)
			c.remote = pipeEnd{}.RemoteAddr()
			_ = e.places.add(c)
			e.inProcess.deliver(c)
			began := time.Now()
			_, _ = io.WriteString(client, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
			_, _ = bufio.NewReader(client).WriteTo(io.Discard)
			if got := time.Since(began); got != idle {
				t.Errorf("closed after %v, want %v", got, idle)
			}
		})
	}
}

// Linux applies TCP_USER_TIMEOUT to a closed window too, so a shorter one would override Stall.
func TestUnackedFollowsStall(t *testing.T) {
	for stall, want := range map[time.Duration]time.Duration{time.Second: 30 * time.Second, time.Hour: time.Hour} {
		e := &Engine{Options: push.Options{Stall: stall}}
		if e.setup(); e.Unacked != want {
			t.Errorf("Stall %v: Unacked is %v, want %v", stall, e.Unacked, want)
		}
	}
}

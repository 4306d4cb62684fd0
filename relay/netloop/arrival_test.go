package netloop

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"freshet/relay/clients"
	"freshet/relay/internal/reserve"
	"freshet/relay/push"
)

// A certificate lookup may block, and with ACME it even waits for another handshake.
func TestPacedHandshakesDoNotWaitForEachOther(t *testing.T) {
	if testing.Short() {
		t.Skip("depends on real time")
	}
	const crowd = 20
	e := &Engine{Options: push.Options{Loops: 1, Handler: http.NotFoundHandler()}}
	serve(t, e)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var lookups atomic.Int32
	release := make(chan struct{})
	e.Serve(l, &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		lookups.Add(1)
		<-release
		return &testTLS().Certificates[0], nil
	}})
	var handshakes sync.WaitGroup
	defer handshakes.Wait()
	defer close(release)
	for range crowd {
		client := tls.Client(dial(t, l.Addr().String()), &tls.Config{InsecureSkipVerify: true})
		handshakes.Go(func() {
			if err := client.Handshake(); err != nil {
				t.Error(err)
			}
		})
	}
	wait(t, "all handshakes to reach the lookup", func() bool { return lookups.Load() == crowd })
}

// clientHello returns the first bytes that crypto/tls sends.
func clientHello(t testing.TB) []byte {
	client, server := net.Pipe()
	defer server.Close()
	go func() { _ = tls.Client(client, &tls.Config{InsecureSkipVerify: true}).Handshake() }()
	hello := make([]byte, greetingBytes)
	n, err := server.Read(hello)
	if err != nil {
		t.Fatal(err)
	}
	return hello[:n]
}

// A stalledSite accepts and watches connections, but has no CPU for them until resume.
type stalledSite struct {
	*Engine
	t            testing.TB
	address      string
	listener     *listener
	hello        []byte
	keyExchanges atomic.Int32
	resume       func()
}

func serveStalled(t testing.TB, e *Engine) *stalledSite {
	e.Handshake, e.AddressShare = time.Hour, 1
	e.setup()
	if !e.Portable {
		if err := e.watcher.open(); err != nil {
			t.Fatal(err)
		}
	}
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &stalledSite{Engine: e, t: t, address: socket.Addr().String(), hello: clientHello(t)}
	l := &listener{engine: e, net: socket, secure: &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		s.keyExchanges.Add(1)
		return &testTLS().Certificates[0], nil
	}}}
	s.listener = l
	var running sync.WaitGroup
	running.Go(l.run)
	running.Go(func() { e.watcher.run(t.Context()) })
	s.resume = func() { running.Go(func() { e.gate.Run(t.Context()) }) }
	t.Cleanup(func() {
		l.close()
		running.Wait()
		e.gate.Close()
		e.guestGate.Close()
		e.arrivals.Wait()
		e.spares.close()
	})
	return s
}

func (s *stalledSite) connect(sent []byte) net.Conn {
	nc := dial(s.t, s.address)
	_ = nc.SetDeadline(time.Now().Add(time.Minute))
	if _, err := nc.Write(sent); err != nil {
		s.t.Fatal(err)
	}
	return nc
}

func (s *stalledSite) wantWaiting(n int) {
	s.t.Helper()
	wait(s.t, fmt.Sprint(n, " to wait"), func() bool { return s.gate.Counts().Waiting == n })
}

func withEachWatch(t *testing.T, test func(t *testing.T, e *Engine)) {
	t.Run("native", func(t *testing.T) { test(t, &Engine{}) })
	t.Run("portable", func(t *testing.T) { test(t, &Engine{Portable: true}) })
}

func wantServerHello(t *testing.T, nc net.Conn) {
	t.Helper()
	var kind [1]byte
	if _, err := nc.Read(kind[:]); err != nil || kind[0] != 22 {
		t.Errorf("got a record of type %d and %v, want a ServerHello", kind[0], err)
	}
}

func TestWaiterThatLeavesCostsNoKeyExchange(t *testing.T) {
	withEachWatch(t, func(t *testing.T, e *Engine) {
		s := serveStalled(t, e)
		leaves, stays := s.connect(s.hello), s.connect(s.hello)
		s.wantWaiting(2)
		leaves.Close()
		wait(t, "its place to be free", func() bool {
			_, abandoned := e.Arrivals()
			return e.Places.Taken() == 1 && abandoned > 0
		})
		s.resume()
		wantServerHello(t, stays)
		if waiting, abandoned := e.Arrivals(); waiting != 0 || abandoned != 1 || s.keyExchanges.Load() != 1 {
			t.Errorf("%d wait and %d gave up, after %d key exchanges; want 0, 1 and 1", waiting, abandoned, s.keyExchanges.Load())
		}
	})
}

func TestOldestWaiterGivesWayAtTheLimitOfConnections(t *testing.T) {
	withEachWatch(t, func(t *testing.T, e *Engine) {
		e.Places = clients.NewQuota(2, 1)
		s := serveStalled(t, e)
		oldest := s.connect(s.hello)
		s.wantWaiting(1)
		second := s.connect(s.hello)
		s.wantWaiting(2)
		newest := s.connect(s.hello)
		if n, err := oldest.Read(make([]byte, 1)); n > 0 || os.IsTimeout(err) {
			t.Fatalf("the oldest read %d bytes and %v, want it closed", n, err)
		}
		s.resume()
		wantServerHello(t, second)
		wantServerHello(t, newest)
		if n := e.Stats().Refused.Connections; n != 1 {
			t.Errorf("%d were refused, want 1", n)
		}
	})
}

func TestPartOfAClientHelloIsSilent(t *testing.T) {
	withEachWatch(t, func(t *testing.T, e *Engine) {
		e.Proxies = loopback
		s := serveStalled(t, e)
		sent := append([]byte("PROXY TCP4 203.0.113.9 192.0.2.1 4711 443\r\n"), s.hello...)
		last := len(sent) - 1
		slow := s.connect(sent[:last])
		s.resume()
		wantServerHello(t, s.connect(sent))
		if n := s.keyExchanges.Load(); n != 1 {
			t.Errorf("%d key exchanges, want 1", n)
		}
		_, _ = slow.Write(sent[last:])
		wantServerHello(t, slow)
	})
}

// As "printf ... | nc -N" does.
func TestPlainClientMayCloseItsSideAfterTheRequest(t *testing.T) {
	withEachWatch(t, func(t *testing.T, e *Engine) {
		e.Handler = empty
		nc := dial(t, serve(t, e).plain)
		fmt.Fprint(nc, "GET / HTTP/1.1\r\nHost: a\r\nPadding: ", strings.Repeat("x", 2000), "\r\n\r\n")
		_ = nc.(*net.TCPConn).CloseWrite()
		if response, err := http.ReadResponse(bufio.NewReader(nc), nil); err != nil || response.StatusCode != 200 {
			t.Errorf("response %v, %v", response, err)
		}
	})
}

// BenchmarkWaiter reports the memory of a connection that waits for its key exchange. The goal is 2 KiB.
func BenchmarkWaiter(b *testing.B) {
	const waiters = 4000
	inUse := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc + m.StackInuse + m.OtherSys)
	}
	s := serveStalled(b, &Engine{})
	before := inUse()
	to := &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: s.listener.net.Addr().(*net.TCPAddr).Port}
	for range waiters {
		fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0) // a net.Conn would count too
		if err != nil {
			b.Fatal(err)
		}
		defer syscall.Close(fd)
		_ = syscall.Connect(fd, to) // a failure shows below
		_, _ = syscall.Write(fd, s.hello)
	}
	s.wantWaiting(waiters)
	for b.Loop() {
		b.ReportMetric((inUse()-before)/waiters, "B/waiter")
	}
}

// A publisher may share its address with viewers, so it needs the reserve even if a waiter gives way.
func TestAddressAtItsShareEntersTheReserveOfAFullEngine(t *testing.T) {
	e := &Engine{Options: push.Options{Places: clients.NewQuota(2, 0.5), Reserve: &reserve.Reserve{Descriptors: 10}}}
	s := serveStalled(t, e)
	s.connect(s.hello)
	s.wantWaiting(1)
	if _, err := e.Places.Take(clients.AddrOf(pipeEnd{}.RemoteAddr())); err != nil {
		t.Fatal(err)
	}
	socket, _ := net.Pipe()
	defer socket.Close()
	s.listener.admit(addressedConn{socket})
	if n := e.Stats().Refused.Address; n != 0 {
		t.Errorf("%d were refused for their address", n)
	}
}

// An addressedConn comes from the address of a pipeEnd.
type addressedConn struct{ net.Conn }

func (addressedConn) RemoteAddr() net.Addr { return pipeEnd{}.RemoteAddr() }

// Otherwise the key exchanges of refused viewers would keep a full relay's publishers waiting.
func TestGuestsTakeTurnsToo(t *testing.T) {
	withEachWatch(t, func(t *testing.T, e *Engine) {
		e.Reserve = &reserve.Reserve{}
		s := serveStalled(t, e)
		if n, _ := s.connect(s.hello).Read(make([]byte, 1)); n > 0 || s.keyExchanges.Load() > 0 {
			t.Error("a guest got a key exchange without a turn")
		}
		wait(t, "the expired guest to be gone", func() bool { return e.places.count()+e.guestGate.Counts().All == 0 })
	})
}

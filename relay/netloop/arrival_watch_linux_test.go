package netloop

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// sendUrgent sends text, and then a byte of urgent data, which is no part of the stream.
func sendUrgent(t *testing.T, nc net.Conn, text string) {
	withDescriptor(&arrival{socket: nc}, func(fd int) {
		if err := unix.Send(fd, []byte(text+"!"), unix.MSG_OOB); err != nil {
			t.Error(err)
		}
	})
}

func wantOK(t *testing.T, nc net.Conn) {
	t.Helper()
	_ = nc.SetDeadline(time.Now().Add(time.Minute))
	if response, err := http.ReadResponse(bufio.NewReader(nc), nil); err != nil || response.StatusCode != 200 {
		t.Errorf("response %v, %v", response, err)
	}
}

// Such a hello is answered, but the urgent byte alone earns no place in the line.
func TestClientHelloSplitByAnUrgentByte(t *testing.T) {
	withEachWatch(t, func(t *testing.T, e *Engine) {
		s := serveStalled(t, e)
		sendUrgent(t, s.connect(nil), string(s.hello[:3]))
		var complete []net.Conn
		for _, at := range []int{0, 1, 3, 150, len(s.hello)} {
			nc := s.connect(nil)
			sendUrgent(t, nc, string(s.hello[:at]))
			_, _ = nc.Write(s.hello[at:])
			complete = append(complete, nc)
		}
		s.wantWaiting(len(complete))
		s.resume()
		for _, nc := range complete {
			wantServerHello(t, nc)
		}
	})
}

func TestPlainRequestSplitByAnUrgentByte(t *testing.T) {
	withEachWatch(t, func(t *testing.T, e *Engine) {
		e.Handler = empty
		nc := dial(t, serve(t, e).plain)
		sendUrgent(t, nc, "GE")
		fmt.Fprint(nc, "T / HTTP/1.1\r\nHost: a\r\n\r\n")
		wantOK(t, nc)
	})
}

// A sniffingListener looks at each connection's first byte, as one that shares a port does.
type sniffingListener struct{ net.Listener }

func (l sniffingListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	buffered := bufio.NewReader(nc)
	_, _ = buffered.Peek(1)
	return sniffedConn{nc.(*net.TCPConn), buffered}, nil
}

type sniffedConn struct {
	*net.TCPConn
	buffered *bufio.Reader
}

func (c sniffedConn) Read(p []byte) (int, error) { return c.buffered.Read(p) }

// A wrapper's buffer is read, and a bare socket still waits without a goroutine.
func TestOnlyBareSocketsArePeekedAt(t *testing.T) {
	e := &Engine{Handshake: time.Hour}
	e.Handler = empty
	s := serve(t, e)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	e.Serve(sniffingListener{l}, nil)
	wrapped := dial(t, l.Addr().String())
	fmt.Fprint(wrapped, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
	wantOK(t, wrapped)

	dial(t, s.plain)
	wait(t, "the watcher to have the bare socket", func() bool {
		e.watcher.mu.Lock()
		defer e.watcher.mu.Unlock()
		return len(e.watcher.arrivals) == 1
	})
}

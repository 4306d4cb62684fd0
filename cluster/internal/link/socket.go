package link

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// maxStall is how long a peer may accept no byte before its link ends. A peer that is stopped or
// cut off is silent, and lost sooner. One that is busy with a long message stops reading meanwhile.
const maxStall = 10 * time.Second

// A Socket is the TCP connection under a link's TLS. Once attached, it buffers what TLS writes, so
// that a sender can try to send without the risk of blocking: crypto/tls cannot resume a write.
type Socket struct {
	net.Conn

	// Set by attach, while the connection is unused.
	raw        *rawSocket // nil: every write may block
	beforeRead func()     // nil: not attached

	mu     sync.Mutex // guards unsent: TLS also writes from the reader's goroutine
	unsent []byte
}

// Wire returns the wire of an upgraded connection over s. in has read the handshake, and perhaps more.
func (s *Socket) Wire(conn net.Conn, in *bufio.Reader) Wire {
	early, _ := in.Peek(in.Buffered())
	return Wire{
		Reader: io.MultiReader(bytes.NewReader(bytes.Clone(early)), conn),
		Writer: conn,
		Socket: s,
		Flush:  s.flush,
		Close:  func() { s.Close() },
		Reset:  s.Reset,
	}
}

// attach makes the socket a link's. beforeRead is called whenever all input has been consumed.
func (s *Socket) attach(beforeRead func()) {
	s.raw, s.beforeRead = newRawSocket(s.Conn), beforeRead
}

func (s *Socket) Read(b []byte) (int, error) {
	if s.beforeRead != nil {
		s.beforeRead()
	}
	if s.raw != nil {
		return s.raw.read(b)
	}
	return s.Conn.Read(b)
}

func (s *Socket) Write(b []byte) (int, error) {
	if s.beforeRead == nil {
		return s.Conn.Write(b)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unsent = append(s.unsent, b...)
	return len(b), nil
}

// take returns the bytes to send next, after dropping those that were sent.
func (s *Socket) take(sent int) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	if sent > 0 {
		s.unsent = s.unsent[:copy(s.unsent, s.unsent[sent:])]
	}
	return s.unsent
}

// releaseIdle frees an empty buffer: there may be a thousand links.
func (s *Socket) releaseIdle() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.unsent) == 0 && cap(s.unsent) > 1<<10 {
		s.unsent = nil
	}
}

// tryFlush sends what the kernel accepts at once, and reports whether that was all. It leaves
// errors to flush. Only one goroutine at a time may call either.
func (s *Socket) tryFlush() bool {
	b := s.take(0)
	if len(b) > 0 && s.raw != nil {
		b = s.take(s.raw.tryWrite(b))
	}
	return len(b) == 0
}

// flush sends everything, or fails when the peer has accepted nothing for maxStall.
func (s *Socket) flush() error {
	if s.tryFlush() {
		return nil
	}
	defer s.SetWriteDeadline(time.Time{})
	for b := s.take(0); len(b) > 0; {
		_ = s.SetWriteDeadline(time.Now().Add(maxStall)) // on a closed connection, Write fails too
		n, err := s.Conn.Write(b)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			if n == 0 {
				return errSlow
			}
		} else if err != nil {
			return err
		}
		b = s.take(n)
	}
	return nil
}

// awaitRoom waits for rawSocket.awaitRoom, at most for MaxSilence. The next write finds any error.
func (s *Socket) awaitRoom() {
	_ = s.SetWriteDeadline(time.Now().Add(MaxSilence))
	_ = s.raw.awaitRoom()
	_ = s.SetWriteDeadline(time.Time{})
}

// Reset closes the connection so that the peer learns of it with the next packet. An orderly end would wait until the peer has
// acknowledged all that was sent before.
func (s *Socket) Reset() {
	if t, ok := s.Conn.(*net.TCPConn); ok {
		t.SetLinger(0)
	}
	s.Close()
}

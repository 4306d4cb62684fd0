package faultnet

import (
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
)

// window is how many bytes may be written before the reader's acknowledgement has arrived.
const window = 256 << 10

// segment is how many bytes arrive at once on a throttled path.
const segment = 1400

// conn is one end of a connection.
type conn struct {
	host          *Host
	local, remote net.Addr
	in, out       *stream
	reading       deadline
	writing       deadline
	once          sync.Once
	closed        chan struct{}
}

// newConns makes both ends of a connection. there is the path from near to far.
func newConns(nearHost, farHost *Host, near, far netip.AddrPort, there, back *path) (*conn, *conn) {
	to, from := newStream(there, back), newStream(back, there)
	a, b := net.TCPAddrFromAddrPort(near), net.TCPAddrFromAddrPort(far)
	end := func(h *Host, local, remote net.Addr, in, out *stream) *conn {
		c := &conn{host: h, local: local, remote: remote, in: in, out: out, closed: make(chan struct{})}
		_ = c.SetDeadline(time.Time{})
		return c
	}
	return end(nearHost, a, b, from, to), end(farHost, b, a, to, from)
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }

func (c *conn) Close() error {
	c.end(io.EOF)
	return nil
}

// reset ends a connection as a kernel does after its process has ended.
func (c *conn) reset() { c.end(syscall.ECONNRESET) }

func (c *conn) end(how error) {
	c.once.Do(func() {
		close(c.closed)
		c.reading.set(time.Time{})
		c.writing.set(time.Time{})
		c.out.closeWriter(how)
		c.in.closeReader()
		c.host.removeConn(c)
	})
}

func (c *conn) Read(b []byte) (int, error) {
	n, err := c.in.read(b, c)
	if err != nil && err != io.EOF {
		err = &net.OpError{Op: "read", Net: "tcp", Source: c.local, Addr: c.remote, Err: err}
	}
	return n, err
}

func (c *conn) Write(b []byte) (int, error) {
	n, err := c.out.write(b, c)
	if err != nil {
		err = &net.OpError{Op: "write", Net: "tcp", Source: c.local, Addr: c.remote, Err: err}
	}
	return n, err
}

func (c *conn) SetDeadline(t time.Time) error {
	c.reading.set(t)
	c.writing.set(t)
	return nil
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.reading.set(t)
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.writing.set(t)
	return nil
}

// deadline holds a context that ends at a given time, or when the next one is set.
type deadline struct {
	mu     sync.Mutex // guards what follows
	ctx    context.Context
	cancel context.CancelFunc
}

func (d *deadline) set(t time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.cancel != nil {
		d.cancel()
	}
	if t.IsZero() {
		d.ctx, d.cancel = context.WithCancel(context.Background())
	} else {
		d.ctx, d.cancel = context.WithDeadline(context.Background(), t)
	}
}

// check returns the error of a read or write on c with this deadline. If there is none, it must be
// called again once changed is closed.
func (d *deadline) check(c *conn) (changed <-chan struct{}, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	select {
	case <-c.closed:
		return nil, net.ErrClosed
	default:
	}
	if d.ctx.Err() != nil {
		return nil, os.ErrDeadlineExceeded
	}
	return d.ctx.Done(), nil
}

// chunk is bytes that are in flight until due.
type chunk struct {
	b   []byte
	due time.Time
}

// stream is one direction of a connection.
type stream struct {
	path, back *path
	readable   chan struct{} // capacity 1: there may be something to read
	writable   chan struct{}

	mu           sync.Mutex // guards what follows; held during no call
	chunks       []chunk
	due          time.Time // of the last chunk
	sent         time.Time // when it has left
	written      uint64
	readBytes    uint64 // that the reader has taken
	acked        uint64 // part of readBytes that the writer knows of
	end          error  // comes after the chunks: io.EOF or a reset
	endDue       time.Time
	readerClosed bool
	heldBack     bool // Stats.Held has counted the fault that blocks the reader now
}

func newStream(p, back *path) *stream {
	return &stream{path: p, back: back, readable: make(chan struct{}, 1), writable: make(chan struct{}, 1)}
}

func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// take reads what has arrived. If there is nothing, wait is the time until something arrives; 0: unknown.
func (s *stream) take(b []byte, f *fault) (n int, wait time.Duration, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f.blocked() {
		if !s.heldBack {
			s.heldBack = true
			s.path.held.Add(1)
		}
		return 0, 0, nil
	}
	s.heldBack = false
	now := time.Now()
	for len(s.chunks) > 0 && n < len(b) {
		c := &s.chunks[0]
		if wait := c.due.Sub(now); wait > 0 {
			return n, wait, nil
		}
		k := copy(b[n:], c.b)
		n += k
		s.readBytes += uint64(k)
		if c.b = c.b[k:]; len(c.b) == 0 {
			s.chunks[0] = chunk{}
			s.chunks = s.chunks[1:]
		}
	}
	if n == 0 && len(s.chunks) == 0 && s.end != nil {
		if wait := s.endDue.Sub(now); wait > 0 {
			return 0, wait, nil
		}
		return 0, 0, s.end
	}
	return n, 0, nil
}

func (s *stream) read(b []byte, c *conn) (int, error) {
	for {
		changed, err := c.reading.check(c)
		if err != nil || len(b) == 0 {
			return 0, err
		}
		f := s.path.state.Load()
		n, wait, err := s.take(b, f)
		if n > 0 || err != nil {
			wake(s.readable) // another reader may find more
			wake(s.writable)
			return n, err
		}
		var arrival <-chan time.Time
		if wait > 0 {
			arrival = time.After(wait)
		}
		select {
		case <-s.readable:
		case <-arrival:
		case <-f.changed:
		case <-changed: // also when c is closed
		}
	}
}

// send sends as much of b as the window allows.
func (s *stream) send(b []byte, back *fault) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.end != nil {
		return 0, net.ErrClosed
	}
	if !back.cut { // even if the process is paused, its kernel acknowledges
		s.acked = s.readBytes
		if s.readerClosed {
			return 0, syscall.EPIPE
		}
	}
	f, room := s.path.state.Load(), window
	if f.rate > 0 {
		b = b[:min(len(b), segment)]
		room = int(float64(f.rate) * (f.delay + 250*time.Millisecond).Seconds())
	}
	n := min(len(b), room-int(s.written-s.acked))
	if n <= 0 {
		return 0, nil
	}
	s.written += uint64(n)
	s.path.streamBytes.Add(uint64(n))
	if now := time.Now(); f.rate == 0 || s.sent.Before(now) {
		s.sent = now
	}
	if f.rate > 0 {
		s.sent = s.sent.Add(time.Duration(n) * time.Second / time.Duration(f.rate))
	}
	if due := s.sent.Add(f.randomDelay()); due.After(s.due) {
		s.due = due
	}
	s.chunks = append(s.chunks, chunk{append([]byte(nil), b[:n]...), s.due})
	return n, nil
}

func (s *stream) write(b []byte, c *conn) (int, error) {
	sent := 0
	for {
		changed, err := c.writing.check(c)
		if err != nil {
			return sent, err
		}
		f := s.back.state.Load()
		n, err := s.send(b[sent:], f)
		sent += n
		if n > 0 {
			wake(s.readable)
		}
		if err != nil || sent == len(b) {
			wake(s.writable) // another writer may find room
			return sent, err
		}
		if n > 0 {
			continue
		}
		select {
		case <-s.writable:
		case <-f.changed:
		case <-changed: // also when c is closed
		}
	}
}

// closeWriter ends the stream. A reset also drops what is in flight.
func (s *stream) closeWriter(how error) {
	s.mu.Lock()
	s.end = how
	if how != io.EOF {
		s.chunks = nil
	}
	s.endDue = time.Now().Add(s.path.state.Load().randomDelay())
	if s.endDue.Before(s.due) && how == io.EOF {
		s.endDue = s.due
	}
	s.mu.Unlock()
	wake(s.readable)
	wake(s.writable)
}

// closeReader drops what is in flight.
func (s *stream) closeReader() {
	s.mu.Lock()
	s.readerClosed = true
	s.chunks = nil
	s.mu.Unlock()
	wake(s.readable)
	wake(s.writable)
}

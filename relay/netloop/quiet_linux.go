package netloop

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// quietBytes is the largest read or write that bypasses the scheduler: the size of net/http's buffers.
const quietBytes = 4 << 10

// A quietConn reads and writes small messages without telling the scheduler.
//
// In an idle process, each ordinary system call wakes the runtime's monitor thread, which then polls
// every 20 us. That is a tenth of the CPU time of a POST. Larger transfers do wake it, because the
// work that they cause may need its preemption.
type quietConn struct {
	*net.TCPConn
	raw           syscall.RawConn
	reads, writes quietCall
}

// A quietCall is a system call, kept with its connection so that making it allocates nothing.
type quietCall struct {
	number uintptr
	try    func(fd uintptr) (done bool) // its attempt method

	mu  sync.Mutex // held for the call
	p   []byte
	n   int
	err error
}

func (q *quietCall) attempt(fd uintptr) (done bool) {
	for {
		if q.n, q.err = direct(q.number, int(fd), q.p); q.err != unix.EINTR {
			return q.err != unix.EAGAIN
		}
	}
}

// quiet returns nc as a quietConn, if it is a TCP connection.
func quiet(nc net.Conn) net.Conn {
	if tcp, ok := nc.(*net.TCPConn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			c := &quietConn{TCPConn: tcp, raw: raw}
			c.reads = quietCall{number: unix.SYS_READ, try: c.reads.attempt}
			c.writes = quietCall{number: unix.SYS_WRITE, try: c.writes.attempt}
			return c
		}
	}
	return nc
}

func (c *quietConn) Read(p []byte) (int, error) {
	if len(p) == 0 || len(p) > quietBytes {
		return c.TCPConn.Read(p)
	}
	n, err := c.transfer("read", c.raw.Read, &c.reads, p)
	if n == 0 && err == nil {
		err = io.EOF
	}
	return n, err
}

func (c *quietConn) Write(p []byte) (n int, err error) {
	if len(p) <= quietBytes {
		if n, err = c.transfer("write", c.raw.Write, &c.writes, p); err != nil || n == len(p) {
			return n, err
		}
	}
	rest, err := c.TCPConn.Write(p[n:])
	return n + rest, err
}

// transfer makes a system call once the socket is ready. Its errors are those of a net.TCPConn.
func (c *quietConn) transfer(op string, whenReady func(func(uintptr) bool) error, call *quietCall, p []byte) (int, error) {
	call.mu.Lock()
	defer call.mu.Unlock()
	call.p = p
	err := whenReady(call.try)
	call.p = nil
	switch {
	case err != nil:
		err = errors.Unwrap(err)
	case call.err != nil:
		err = os.NewSyscallError(op, call.err)
	default:
		return call.n, nil
	}
	return 0, &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

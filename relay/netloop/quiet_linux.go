package netloop

import (
	"errors"
	"io"
	"net"
	"os"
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
	raw syscall.RawConn
}

// quiet returns nc as a quietConn, if it is a TCP connection.
func quiet(nc net.Conn) net.Conn {
	if tcp, ok := nc.(*net.TCPConn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			return &quietConn{tcp, raw}
		}
	}
	return nc
}

func (c *quietConn) Read(p []byte) (int, error) {
	if len(p) == 0 || len(p) > quietBytes {
		return c.TCPConn.Read(p)
	}
	n, err := c.transfer("read", c.raw.Read, unix.SYS_READ, p)
	if n == 0 && err == nil {
		err = io.EOF
	}
	return n, err
}

func (c *quietConn) Write(p []byte) (n int, err error) {
	if len(p) <= quietBytes {
		if n, err = c.transfer("write", c.raw.Write, unix.SYS_WRITE, p); err != nil || n == len(p) {
			return n, err
		}
	}
	rest, err := c.TCPConn.Write(p[n:])
	return n + rest, err
}

// transfer makes a system call once the socket is ready. Its errors are those of a net.TCPConn.
func (c *quietConn) transfer(op string, whenReady func(func(uintptr) bool) error, call uintptr, p []byte) (int, error) {
	var result struct {
		n   int
		err error
	}
	err := whenReady(func(fd uintptr) bool {
		for {
			if result.n, result.err = direct(call, int(fd), p); result.err != unix.EINTR {
				return result.err != unix.EAGAIN
			}
		}
	})
	switch {
	case err != nil:
		err = errors.Unwrap(err)
	case result.err != nil:
		err = os.NewSyscallError(op, result.err)
	default:
		return result.n, nil
	}
	return 0, &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

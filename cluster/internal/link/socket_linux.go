package link

import (
	"math"
	"net"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A rawSocket makes non-blocking system calls without telling Go's scheduler. Telling it would wake
// the runtime's monitor thread for each message, which costs more than the call.
type rawSocket struct {
	tcp     *net.TCPConn
	conn    syscall.RawConn
	in, out rawCall
	busy    int // reads since the last one that waited
}

// busyReads is after how many reads without a wait the reader wakes the monitor thread, which preempts it.
const busyReads = 8

// A rawCall is a system call in the form that syscall.RawConn takes, without an allocation.
type rawCall struct {
	try    func(fd uintptr) (done bool)
	buffer []byte
	n      int  // bytes transferred; 0 after an error
	waited bool // the socket was not ready
}

// newRawSocket returns nil if c is not a TCP connection of this machine.
func newRawSocket(c net.Conn) *rawSocket {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return nil
	}
	conn, err := tcp.SyscallConn()
	if err != nil {
		return nil
	}
	s := &rawSocket{tcp: tcp, conn: conn}
	s.in.try = func(fd uintptr) bool { return s.in.call(syscall.SYS_READ, fd) }
	s.out.try = func(fd uintptr) bool { s.out.call(syscall.SYS_WRITE, fd); return true }
	return s
}

func (c *rawCall) call(trap, fd uintptr) (ready bool) {
	n, _, errno := syscall.RawSyscall(trap, fd, uintptr(unsafe.Pointer(unsafe.SliceData(c.buffer))), uintptr(len(c.buffer)))
	if errno == 0 {
		c.n = int(n)
	}
	c.waited = c.waited || errno == syscall.EAGAIN
	return errno != syscall.EAGAIN
}

// read waits for input. Package net reports errors and the end of the stream.
func (s *rawSocket) read(b []byte) (int, error) {
	s.in.buffer, s.in.n, s.in.waited = b, 0, false
	if err := s.conn.Read(s.in.try); err != nil || s.in.n == 0 {
		return s.tcp.Read(b)
	}
	if s.busy++; s.in.waited {
		s.busy = 0
	} else if s.busy%busyReads == 0 {
		syscall.Syscall(syscall.SYS_GETPID, 0, 0, 0)
	}
	return s.in.n, nil
}

// tryWrite returns how many bytes the kernel has accepted.
func (s *rawSocket) tryWrite(b []byte) int {
	s.out.buffer, s.out.n = b, 0
	_ = s.conn.Write(s.out.try) // the next ordinary write fails too
	s.out.buffer = nil
	return s.out.n
}

// limitUnsent limits the bytes that the kernel holds and has not sent. Those in flight do not count.
func (s *rawSocket) limitUnsent(bytes int) {
	_ = s.conn.Control(func(fd uintptr) { // a closed connection needs no limit
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes)
	})
}

// awaitRoom waits until the kernel is below the limit of limitUnsent. A write alone would not: it fills
// the last segment up to 64 KiB first.
func (s *rawSocket) awaitRoom() error {
	return s.conn.Write(func(fd uintptr) bool {
		ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}, 0)
		return ready > 0 || err != nil
	})
}

// chooseCongestionControl asks for BBR if the peer is far, and returns the algorithm in use. CUBIC takes
// each lost packet for congestion, and recovers slowly over a long path. The choice is made on a
// connected socket, since a route's congctl overrides an earlier one.
func (s *rawSocket) chooseCongestionControl() (name string) {
	_ = s.conn.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err == nil && time.Duration(info.Min_rtt)*time.Microsecond >= farDelay {
			_ = unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, "bbr") // the kernel may lack it
		}
		name, _ = unix.GetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION)
	})
	return name
}

// samplePath may be called only if the connection has BBR.
func (s *rawSocket) samplePath() (sample pathSample, ok bool) {
	_ = s.conn.Control(func(fd uintptr) { // a closed connection has no sample
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil {
			return
		}
		bbr, err := unix.GetsockoptTCPCCBBRInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_CC_INFO)
		if err != nil {
			return
		}
		ok = true
		sample = pathSample{
			segments: info.Data_segs_out, retransmitted: info.Total_retrans,
			queueing: (time.Duration(info.Rtt) - time.Duration(info.Min_rtt)) * time.Microsecond,
			rate:     uint64(bbr.Bw_hi)<<32 | uint64(bbr.Bw_lo),
		}
	})
	return sample, ok
}

// limitRate limits the bytes that the kernel sends in a second; 0: no limit.
func (s *rawSocket) limitRate(bytes uint64) {
	limit := -1
	if bytes > 0 && bytes <= math.MaxInt32 {
		limit = int(bytes)
	}
	_ = s.conn.Control(func(fd uintptr) { // a closed connection needs no limit
		_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_MAX_PACING_RATE, limit)
	})
}

package netloop

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// newPoller returns an epoll, or a goPoller if portable is true.
func newPoller(l *loop, portable bool) (poller, error) {
	if portable {
		return newGoPoller(l), nil
	}
	return newEpoll()
}

// An epoll is the poller for Linux. Sockets are registered once, edge-triggered, for both directions, so that waiting for room costs no
// system call.
//
// The loop does not block in epoll_wait: a goroutine in a system call keeps its processor until the scheduler takes it away, and other
// goroutines wait. Instead the epoll's own descriptor is registered with the Go runtime's poller, and the loop waits like a goroutine that
// reads a file.
//
// wake writes to an eventfd in the epoll, and so does not make the loop's goroutine runnable at once. That would wake another thread, which
// costs more than most tasks. The caller usually waits next, and its thread then finds the loop ready.
type epoll struct {
	// Static after construction.
	file *os.File
	raw  syscall.RawConn
	fd   int
	bell *os.File        // the eventfd
	ring syscall.RawConn // of bell; keeps a late wake from writing to a reused descriptor

	// Owned by the loop.
	conns  []*conn // by descriptor
	events [256]unix.EpollEvent
	ready  int // how many events there are
	failed error
	ask    func(fd uintptr) bool // reports whether to stop waiting; made once, so that wait allocates nothing
	turns  uint                  // since the loop last slept
	asked  bool                  // in this wait
	short  bool                  // see shortenWait
	alarm  bool                  // a deadline is set on file
}

// epollEdges are the events of a socket. The client's FIN is one (EPOLLRDHUP), because after a short read we assume that there is nothing
// more to read.
const epollEdges = unix.EPOLLIN | unix.EPOLLOUT | unix.EPOLLRDHUP | unix.EPOLLET

// openEpoll returns an epoll that the runtime's poller watches.
func openEpoll() (file *os.File, raw syscall.RawConn, fd int, err error) {
	fd, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, nil, 0, fmt.Errorf("create epoll: %w", err)
	}
	// The runtime's poller takes only non-blocking descriptors.
	if err := unix.SetNonblock(fd, true); err != nil {
		unix.Close(fd)
		return nil, nil, 0, fmt.Errorf("create epoll: %w", err)
	}
	file = os.NewFile(uintptr(fd), "epoll")
	if raw, err = file.SyscallConn(); err != nil {
		file.Close()
		return nil, nil, 0, fmt.Errorf("create epoll: %w", err)
	}
	if err := file.SetReadDeadline(time.Time{}); err != nil {
		file.Close()
		return nil, nil, 0, fmt.Errorf("register epoll with the runtime: %w", err)
	}
	return file, raw, fd, nil
}

func newEpoll() (*epoll, error) {
	file, raw, fd, err := openEpoll()
	if err != nil {
		return nil, err
	}
	p := &epoll{file: file, raw: raw, fd: fd}
	if err := p.addBell(); err != nil {
		p.close()
		return nil, fmt.Errorf("create eventfd: %w", err)
	}
	p.ask = func(uintptr) bool {
		p.collect()
		if p.asked = true; p.ready > 0 || p.failed != nil {
			return true
		}
		p.turns = 0
		if p.short {
			p.wake()
		}
		return false
	}
	return p, nil
}

// bellEvent identifies the eventfd's events. Those of sockets carry their descriptor.
const bellEvent = -1

// addBell makes the eventfd. Each write to it is an edge, so it is never read. It is in blocking mode, which keeps it out of the runtime's
// poller; its counter cannot fill.
func (p *epoll) addBell() error {
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC)
	if err != nil {
		return err
	}
	p.bell = os.NewFile(uintptr(fd), "eventfd")
	if p.ring, err = p.bell.SyscallConn(); err != nil {
		return err
	}
	return unix.EpollCtl(p.fd, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLET, Fd: bellEvent})
}

// adopt takes the descriptor out of the runtime's poller, which would get all its events, too.
func (p *epoll) adopt(nc net.Conn, c *conn) (socket, error) {
	sc, ok := nc.(syscall.Conn)
	if !ok {
		return adoptGo(nc, c), nil
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return nil, fmt.Errorf("adopt connection: %w", err)
	}
	fd := -1
	var dupErr error
	if err := raw.Control(func(old uintptr) {
		fd, dupErr = unix.FcntlInt(old, unix.F_DUPFD_CLOEXEC, 0)
	}); err != nil {
		return nil, fmt.Errorf("adopt connection: %w", err)
	}
	if outOfDescriptors(dupErr) {
		return adoptGo(nc, c), nil
	}
	if dupErr != nil {
		return nil, fmt.Errorf("adopt connection: %w", dupErr)
	}
	nc.Close()
	return &fdSocket{fd: fd}, nil
}

func (p *epoll) watch(c *conn) error {
	s, ok := c.socket.(*fdSocket)
	if !ok {
		c.socket.(*goSocket).watch()
		return nil
	}
	event := unix.EpollEvent{Events: epollEdges, Fd: int32(s.fd)}
	if err := unix.EpollCtl(p.fd, unix.EPOLL_CTL_ADD, s.fd, &event); err != nil {
		return fmt.Errorf("watch connection: %w", err)
	}
	if s.fd >= len(p.conns) {
		p.conns = append(p.conns, make([]*conn, s.fd+64-len(p.conns))...)
	}
	p.conns[s.fd] = c
	return nil
}

// forget must be called before the socket is closed. An event that was collected before is ignored.
func (p *epoll) forget(c *conn) {
	if s, ok := c.socket.(*fdSocket); ok && s.fd < len(p.conns) {
		p.conns[s.fd] = nil // closing the socket takes it out of the epoll
	}
}

// busyTurns is how often a loop that never sleeps wakes the runtime's monitor, which preempts
// goroutines and polls the network for them. Otherwise the monitor is left asleep; see quietConn.
const busyTurns = 4

// collect takes the events that are there.
func (p *epoll) collect() {
	var n uintptr
	var err unix.Errno
	if fd, room := uintptr(p.fd), uintptr(len(p.events)); p.turns%busyTurns == busyTurns-1 {
		n, _, err = unix.Syscall6(unix.SYS_EPOLL_PWAIT, fd, uintptr(unsafe.Pointer(&p.events)), room, 0, 0, 0)
	} else {
		n, _, err = unix.RawSyscall6(unix.SYS_EPOLL_PWAIT, fd, uintptr(unsafe.Pointer(&p.events)), room, 0, 0, 0)
	}
	switch {
	case err == 0:
		p.ready = int(n)
	case err != unix.EINTR:
		p.failed = fmt.Errorf("epoll: %w", err)
	}
}

func (p *epoll) shortenWait() { p.short = true }

func (p *epoll) wait(d time.Duration) error {
	p.ready, p.asked = 0, false
	p.turns++
	if d == 0 {
		p.collect()
	} else {
		if d > 0 {
			p.file.SetReadDeadline(time.Now().Add(d))
			p.alarm = true
		} else if p.alarm {
			p.file.SetReadDeadline(time.Time{})
			p.alarm = false
		}
		if err := p.raw.Read(p.ask); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return fmt.Errorf("epoll: %w", err)
		}
		if !p.asked { // the deadline had passed already; timers must not starve the sockets
			p.collect()
		}
	}
	p.short = false
	for i := range p.events[:p.ready] {
		e := &p.events[i]
		if e.Fd == bellEvent {
			continue
		}
		c := p.conns[e.Fd]
		if c == nil {
			continue
		}
		const end = unix.EPOLLRDHUP | unix.EPOLLHUP | unix.EPOLLERR
		s := c.socket.(*fdSocket)
		s.drained = false
		s.ended = s.ended || e.Events&end != 0
		c.ready(e.Events&(unix.EPOLLIN|end) != 0, e.Events&(unix.EPOLLOUT|unix.EPOLLHUP|unix.EPOLLERR) != 0)
	}
	return p.failed
}

var one = binary.NativeEndian.AppendUint64(nil, 1)

func (p *epoll) wake() {
	_ = p.ring.Control(func(fd uintptr) { _, _ = direct(unix.SYS_WRITE, int(fd), one) })
}

func (p *epoll) close() error { return errors.Join(p.bell.Close(), p.file.Close()) }

package netloop

import (
	"context"
	"net"
	"os"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// A watcher tells arrivals what their clients have sent, and when they leave. It only peeks, so a
// waiter's ClientHello stays in the kernel, and the waiter needs no goroutine and no buffer.
type watcher struct {
	// Static after open.
	file *os.File // an epoll; nil = it takes no arrivals
	raw  syscall.RawConn

	mu       sync.Mutex
	arrivals map[int32]*arrival // not by descriptor, which can be reused while an event is on its way
	lastID   int32
}

func (w *watcher) open() (err error) {
	w.arrivals = make(map[int32]*arrival)
	w.file, w.raw, _, err = openEpoll()
	return err
}

// run reports to the arrivals until ctx ends.
func (w *watcher) run(ctx context.Context) {
	if w.file == nil {
		return
	}
	context.AfterFunc(ctx, func() { _ = w.file.Close() })
	events, buffer := make([]unix.EpollEvent, 256), make([]byte, greetingBytes)
	ready := 0
	collect := func(fd uintptr) (done bool) {
		ready, _ = unix.EpollWait(int(fd), events, 0)
		return ready != 0 // after EINTR, the loop tries again
	}
	for w.raw.Read(collect) == nil {
		for _, event := range events[:max(0, ready)] {
			w.report(event, buffer)
		}
	}
}

func (w *watcher) report(event unix.EpollEvent, buffer []byte) {
	w.mu.Lock()
	a := w.arrivals[event.Fd]
	w.mu.Unlock()
	if a == nil {
		return
	}
	// A peek ends at TCP urgent data, with which apps against web filters split a ClientHello.
	if event.Events&unix.EPOLLPRI != 0 && !a.hasGreeted {
		w.remove(a)
		a.watchInGoroutine()
		return
	}
	hasEnded := event.Events&(unix.EPOLLRDHUP|unix.EPOLLHUP|unix.EPOLLERR) != 0
	// Without TLS, a client may close its side after the request, and still read the response.
	canBeServed := !hasEnded || a.listener.secure == nil
	if canBeServed && !a.hasGreeted {
		n := 0
		withDescriptor(a, func(fd int) { n, _, _ = unix.Recvfrom(fd, buffer, unix.MSG_PEEK|unix.MSG_DONTWAIT) })
		if n > 0 {
			a.received(buffer[:n])
		}
	}
	if hasEnded {
		a.ended()
	}
}

// add begins to watch a, and reports whether it can.
func (w *watcher) add(a *arrival) bool {
	if w.file == nil || !isBareSocket(a.socket) {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lastID++
	event := unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLPRI | unix.EPOLLRDHUP | unix.EPOLLET, Fd: w.lastID}
	if !w.control(unix.EPOLL_CTL_ADD, a, &event) {
		return false
	}
	a.watch.id = w.lastID
	w.arrivals[a.watch.id] = a
	return true
}

// isBareSocket reports whether all unread bytes are in the kernel. A wrapper may have read ahead.
func isBareSocket(nc net.Conn) bool {
	switch nc.(type) {
	case *net.TCPConn, *net.UnixConn:
		return true
	}
	return false
}

// remove ends the watch of a, if there is one.
func (w *watcher) remove(a *arrival) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.arrivals[a.watch.id] == a {
		delete(w.arrivals, a.watch.id)
		w.control(unix.EPOLL_CTL_DEL, a, nil) // a closed socket has left by itself
	}
}

func (w *watcher) control(operation int, a *arrival, event *unix.EpollEvent) (ok bool) {
	_ = w.raw.Control(func(epoll uintptr) {
		withDescriptor(a, func(fd int) { ok = unix.EpollCtl(int(epoll), operation, fd, event) == nil })
	})
	return ok
}

// withDescriptor calls use, unless the socket is closed or has no descriptor.
func withDescriptor(a *arrival, use func(fd int)) {
	socket, ok := a.socket.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { use(int(fd)) })
	}
}

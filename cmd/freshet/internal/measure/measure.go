//go:build linux

// Package measure has what the benchmarks share: schedules, the CPU time and memory of processes,
// and the cost of a plain write.
package measure

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// AtRate calls f n times on a fixed schedule, until f fails or ctx ends. If f takes too long, the
// next calls follow at once.
func AtRate(ctx context.Context, perSecond float64, n int, f func(due time.Time) error) error {
	began := time.Now()
	for i := range n {
		due := began.Add(time.Duration(float64(i) / perSecond * float64(time.Second)))
		if wait := time.Until(due); wait > 0 {
			select {
			case <-ctx.Done():
			case <-time.After(wait):
			}
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err := f(due); err != nil {
			return err
		}
	}
	return nil
}

// Await polls count until it reaches want. It gives up if count does not grow for stall.
func Await(ctx context.Context, what string, want int64, every, stall time.Duration, count func() int64) error {
	for best, since := int64(0), time.Now(); ctx.Err() == nil; time.Sleep(every) {
		switch got := count(); {
		case got >= want:
			return nil
		case got > best:
			best, since = got, time.Now()
		case time.Since(since) > stall:
			return fmt.Errorf("%s: %d of %d, and no more for %v", what, got, want, stall)
		}
	}
	return context.Cause(ctx)
}

// Parallel calls f(0) to f(n-1) on several goroutines, each of which stops at its first error.
func Parallel(n, workers int, f func(i int) error) error {
	var next atomic.Int64
	var group sync.WaitGroup
	errs := make([]error, workers)
	for w := range workers {
		group.Go(func() {
			for i := int(next.Add(1)); i <= n && errs[w] == nil; i = int(next.Add(1)) {
				errs[w] = f(i - 1)
			}
		})
	}
	group.Wait()
	return cmp.Or(errs...)
}

// Memory returns a size in bytes from a file of /proc/PID, such as VmRSS in status.
func Memory(pid int, file, name string) (int64, error) {
	var kib int64
	if _, err := fmt.Sscan(ProcField(fmt.Sprint(pid, "/", file), name), &kib); err != nil {
		return 0, fmt.Errorf("read the memory of process %d: %w", pid, err)
	}
	return kib << 10, nil
}

// CPUTime returns the user and system time of processes. Unlike /proc, which counts 10 ms ticks,
// their CPU clocks resolve a short trial.
func CPUTime(pids ...int) (sum time.Duration, err error) {
	for _, pid := range pids {
		var used unix.Timespec
		clock := int32(^pid<<3 | 2) // as clock_getcpuclockid(3) computes it
		if err := unix.ClockGettime(clock, &used); err != nil {
			return 0, fmt.Errorf("read the CPU clock of process %d: %w", pid, err)
		}
		sum += time.Duration(used.Nano())
	}
	return sum, nil
}

// PlainWrite returns the least that a delivery can cost: the CPU time of one write(2) of size bytes
// to a loopback TCP socket, in microseconds. That includes receiving the packet and waking the
// reader. It writes each event to all sockets, and every byte must arrive.
func PlainWrite(ctx context.Context, sockets, size, perSecond, events int) (float64, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	defer l.Close()
	var received atomic.Int64
	descriptors := make([]int, 0, sockets)
	for range sockets {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0) // unknown to Go's poller
		if err != nil {
			return 0, err
		}
		defer unix.Close(fd)
		if err := cmp.Or(unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1),
			unix.Connect(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: l.Addr().(*net.TCPAddr).Port})); err != nil {
			return 0, err
		}
		reader, err := l.Accept()
		if err != nil {
			return 0, err
		}
		_ = reader.(*net.TCPConn).SetLinger(0) // leaves no port in TIME_WAIT
		defer reader.Close()
		go func() {
			buffer := make([]byte, 1024)
			for n, err := reader.Read(buffer); err == nil; n, err = reader.Read(buffer) {
				received.Add(int64(n))
			}
		}()
		descriptors = append(descriptors, fd)
	}

	runtime.LockOSThread() // the readers use other threads, so their CPU time does not count
	defer runtime.UnlockOSThread()
	payload, began := make([]byte, size), threadCPU()
	err = AtRate(ctx, float64(perSecond), events, func(time.Time) error {
		for _, fd := range descriptors {
			if n, err := syscall.Write(fd, payload); n != size {
				return fmt.Errorf("wrote %d of %d bytes: %w", n, size, err)
			}
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	cost := float64(threadCPU()-began) / float64(time.Microsecond) / float64(sockets*events)
	return cost, Await(ctx, "baseline bytes", int64(sockets*size*events), 10*time.Millisecond, 30*time.Second, received.Load)
}

// threadCPU returns the CPU time of this thread.
func threadCPU() time.Duration {
	var used unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &used) // it cannot fail
	return time.Duration(used.Nano())
}

// Dialer returns a dialer for connection i of a load on host. Over loopback, the connections come from several
// addresses: each address has only some 28,000 ports, and only a share of the relay's connections.
func Dialer(host string, i int) *net.Dialer {
	const sources = 16
	dialer := &net.Dialer{}
	if ip := net.ParseIP(host); host == "localhost" || ip.To4() != nil && ip.IsLoopback() {
		dialer.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 0, byte(1+i%sources))}
		dialer.Control = func(_, _ string, c syscall.RawConn) error {
			// With this option, the kernel can use a port that is in use for another destination.
			return c.Control(func(fd uintptr) { unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1) })
		}
	}
	return dialer
}

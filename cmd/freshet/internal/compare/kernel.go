//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

type writerJob struct{ Port, Sockets, Bytes, PerSecond, Events int }

// kernelWriteCost returns the CPU time of a write(2) to a loopback TCP socket, in microseconds.
// Like a server, the writer is a process of its own with its readers in this one: on loopback a
// write also pays for receiving the packet and waking the reader. Every byte must arrive.
func kernelWriteCost(ctx context.Context, job writerJob) (cost float64, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	defer listener.Close()
	var received atomic.Int64
	go func() {
		for {
			tcp, err := listener.Accept()
			if err != nil {
				return
			}
			closeWith(ctx, tcp)
			go func() {
				buffer := make([]byte, 1024)
				for n, err := tcp.Read(buffer); err == nil; n, err = tcp.Read(buffer) {
					received.Add(int64(n))
				}
			}()
		}
	}()
	job.Port = listener.Addr().(*net.TCPAddr).Port
	if err := callRole(ctx, writerRole, job, &cost); err != nil {
		return 0, err
	}
	return cost, await(ctx, "baseline bytes", int64(job.Sockets*job.Bytes*job.Events), received.Load)
}

// writePlain is the writer's side. It uses raw system calls, without Go's poller and scheduler.
func writePlain(ctx context.Context, job writerJob) (float64, error) {
	sockets := make([]int, job.Sockets)
	for i := range sockets {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
		if err = cmp.Or(err, unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1),
			unix.Connect(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: job.Port})); err != nil {
			return 0, err
		}
		sockets[i] = fd
	}
	payload := make([]byte, job.Bytes)
	before, failed := cpuTime(os.Getpid())
	atRate(ctx, job.PerSecond, job.Events, func() {
		for _, fd := range sockets {
			n, _, errno := unix.RawSyscall(unix.SYS_WRITE, uintptr(fd), uintptr(unsafe.Pointer(&payload[0])), uintptr(len(payload)))
			if int(n) != len(payload) {
				failed = fmt.Errorf("wrote %d of %d bytes: %w", int(n), len(payload), errno)
			}
		}
	})
	after, err := cpuTime(os.Getpid())
	return float64(after-before) / float64(time.Microsecond) / float64(job.Sockets*job.Events), cmp.Or(failed, err)
}

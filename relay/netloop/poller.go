package netloop

import (
	"net"
	"time"
)

// A poller tells its loop which sockets have become readable or writable. It tells each change once, so the loop must read until
// errWouldBlock, or go on reading later.
type poller interface {
	// adopt makes a socket of nc, which must not be used any more. Any goroutine may call it.
	adopt(nc net.Conn, c *conn) (socket, error)
	// watch begins to report on c, whose socket came from adopt, and forget ends that.
	watch(c *conn) error
	forget(c *conn)
	// wait calls conn.ready for each change. If there is none it waits until wake, but at most for d; d < 0 = for ever.
	wait(d time.Duration) error
	// shortenWait asks that the next wait end as soon as the runtime has polled the network for other goroutines. It does
	// that only when a processor has nothing to run, so runtime.Gosched would not do.
	shortenWait()
	// wake ends the current wait, or the next one. Any goroutine may call it.
	wake()
	close() error
}

// A goPoller makes no system calls. Its sockets report to the loop's inbox by themselves.
type goPoller struct {
	loop  *loop
	woken chan struct{}
	timer *time.Timer
}

func newGoPoller(l *loop) *goPoller {
	p := &goPoller{loop: l, woken: make(chan struct{}, 1), timer: time.NewTimer(time.Hour)}
	p.timer.Stop()
	return p
}

func (p *goPoller) adopt(nc net.Conn, c *conn) (socket, error) {
	return adoptGo(nc, c), nil
}

func (p *goPoller) watch(c *conn) error {
	c.socket.(*goSocket).watch()
	return nil
}

func (p *goPoller) forget(*conn) {}

func (p *goPoller) shortenWait() {}

func (p *goPoller) wait(d time.Duration) error {
	if d == 0 {
		return nil
	}
	if d < 0 {
		<-p.woken
		return nil
	}
	p.timer.Reset(d)
	select {
	case <-p.woken:
		p.timer.Stop()
	case <-p.timer.C:
	}
	return nil
}

func (p *goPoller) wake() {
	select {
	case p.woken <- struct{}{}:
	default:
	}
}

func (p *goPoller) close() error { return nil }

// adoptGo makes a goSocket that reports to c's loop.
func adoptGo(nc net.Conn, c *conn) *goSocket {
	r, w := &becameReadable{c}, &becameWritable{c}
	return newGoSocket(nc, func(readable, writable bool) {
		if readable {
			c.loop.push(r)
		}
		if writable {
			c.loop.push(w)
		}
	})
}

// The tasks by which a goSocket reports. Each is in the inbox once at most, since there is no other change before the loop has read or
// written.
type (
	becameReadable struct{ conn *conn }
	becameWritable struct{ conn *conn }
)

func (t *becameReadable) run(*loop) { t.conn.ready(true, false) }
func (t *becameWritable) run(*loop) { t.conn.ready(false, true) }

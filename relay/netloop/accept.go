package netloop

import (
	"bufio"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"freshet/relay/clients"
	"freshet/relay/internal/overload"
)

// A listener accepts connections for an engine.
type listener struct {
	// Static after construction.
	engine *Engine
	net    net.Listener
	secure *tls.Config // nil = plain

	once sync.Once
	done chan struct{}

	refusing atomic.Int32 // connections that are being refused
}

func (l *listener) stopped() chan struct{} {
	l.once.Do(func() { l.done = make(chan struct{}) })
	return l.done
}

func (l *listener) close() {
	done := l.stopped()
	select {
	case <-done:
	default:
		close(done)
	}
	l.net.Close()
}

// run accepts until the listener is closed. It does not end because of other errors, such as a lack of file descriptors, which pass.
func (l *listener) run() {
	e, done := l.engine, l.stopped()
	e.spares.refill()
	delay := time.Duration(0)
	for {
		nc, err := l.net.Accept()
		if err == nil {
			delay = 0
			e.places.lacksDescriptors.Store(!e.spares.refill())
			l.admit(nc)
			continue
		}
		select {
		case <-done:
			return
		default:
		}
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if outOfDescriptors(err) {
			e.counters.refused[refusedDescriptor].Add(1)
			if e.spares.release() {
				continue
			}
			if delay > 0 && e.Reserve != nil { // after a pause, in which the guests could make their requests
				e.Reserve.FreeDescriptor()
			}
		} else {
			e.Log.Warn("accept failed", "err", err)
		}
		// The connection is still in the backlog, so accepting again at once would fail again.
		delay = min(max(2*delay, 5*time.Millisecond), time.Second)
		select {
		case <-time.After(delay):
		case <-done:
			return
		}
	}
}

// admit finds a place for a connection, or refuses it. It never waits, so that the queue is the
// gate's and not the kernel's.
func (l *listener) admit(nc net.Conn) {
	e := l.engine
	e.counters.accepted.Add(1)
	c := newConn(e, l.net.Addr(), nc)
	a := newArrival(c, l)
	err := e.places.add(c)
	wasFull := err == clients.ErrFull
	if wasFull && e.gate.GiveWay() {
		e.places.lacksDescriptors.Store(!e.spares.refill())
		err = e.places.add(c)
	}
	switch {
	case err == nil:
		a.begin()
	case !wasFull:
		e.counters.refused[refusedAddress].Add(1)
		l.refuse(nc, addressDetail)
	case e.places.enterReserve(c, a.evictGuest):
		a.begin()
	default:
		e.counters.refused[refusedFull].Add(1)
		l.refuse(nc, e.places.fullDetail())
	}
}

const (
	maxRefusing   = 32          // connections that are refused with an answer at once; others are just closed
	refusalLinger = time.Second // for the client to send its request and to read the answer
)

// refuse closes a connection so that the client does not take it for a crash: without TLS it gets an answer, with TLS a FIN. If a
// connection is closed with unread bytes, the client gets a RST instead, and may lose the answer.
func (l *listener) refuse(nc net.Conn, detail string) {
	half, ok := nc.(interface{ CloseWrite() error })
	if !ok || l.refusing.Add(1) > maxRefusing {
		if ok {
			l.refusing.Add(-1)
		}
		nc.Close()
		return
	}
	l.engine.arrivals.Go(func() {
		defer l.refusing.Add(-1)
		defer nc.Close()
		_ = nc.SetDeadline(time.Now().Add(refusalLinger))
		l.sayBusy(nc, detail)
		_ = half.CloseWrite()
		_, _ = io.CopyN(io.Discard, nc, 16<<10)
	})
}

// sayBusy answers a request in HTTP/1.1 on a connection without TLS.
func (l *listener) sayBusy(nc net.Conn, detail string) {
	if l.secure != nil {
		return
	}
	request, err := http.ReadRequest(bufio.NewReader(io.LimitReader(nc, int64(l.engine.HeaderBytes))))
	if err != nil || request.ProtoMajor != 1 {
		return
	}
	var w bufferedResponse
	w.reset()
	overload.Respond(&w, request, l.engine.CORS, detail)
	response, _ := w.finish(false)
	if request.Method == http.MethodHead {
		response = response[:len(response)-len(w.body)]
	}
	_, _ = nc.Write(response)
}

package netloop

import (
	"math/rand/v2"
	"os"
	"sync"
	"time"
)

// maxPace is the longest that a pacer holds back the handshake at its front, so that a relay
// without idle time still admits clients.
const maxPace = time.Millisecond

// A pacer gives TLS handshakes a lower priority than everything else.
//
// Go has no priorities, and polls the network only when a processor runs out of goroutines, or
// else every 10 ms. With hundreds of handshakes runnable, a publish would be noticed late and then
// queue behind them at every hand-off. So handshakes park here before their key exchange, and one
// proceeds each time the scheduler polls the network. They hold nothing afterwards: a slow client
// or certificate lookup delays no other.
type pacer struct {
	mu      sync.Mutex // the queue
	in, out *os.File   // a pipe, opened on first use
}

// paceHandshake is called when a ClientHello arrives.
func (c *conn) paceHandshake() {
	a, loops := &c.engine.admission, c.engine.loops
	a.mu.Lock()
	crowded := a.pending.Len() > len(loops)
	c.inPacer = crowded
	a.mu.Unlock()
	if !crowded {
		return
	}
	began := time.Now()
	loops[rand.IntN(len(loops))].pacer.wait()
	a.mu.Lock()
	c.inPacer, c.heldBack = false, time.Since(began)
	a.mu.Unlock()
}

// age returns how long the client has taken for its handshake. Time in the pacer does not count,
// or an overloaded relay would evict the very handshakes that it is about to serve. a.mu is held.
func (a *admission) age(c *conn) time.Duration {
	age := time.Since(c.accepted) - c.heldBack
	if c.inPacer {
		return min(age, a.patience-maxPace) // so that it is checked again soon
	}
	return age
}

// wait returns after the scheduler's next poll. On any error it just returns early.
func (p *pacer) wait() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.in == nil {
		p.in, p.out, _ = os.Pipe()
	}
	raw, err := p.in.SyscallConn()
	if err != nil || p.in.SetReadDeadline(time.Now().Add(maxPace)) != nil {
		return
	}
	// Make the pipe readable, but leave it to the runtime's poller to find out.
	var token [1]byte
	written := 0
	_ = raw.Read(func(uintptr) (done bool) {
		if written > 0 {
			return true
		}
		written, _ = p.out.Write(token[:])
		return written == 0
	})
	_ = p.in.SetReadDeadline(time.Time{})
	_, _ = p.in.Read(token[:written])
}

// close is called after the last wait.
func (p *pacer) close() {
	_ = p.in.Close()
	_ = p.out.Close()
}

package gate

import (
	"os"
	"runtime"
	"time"
)

// longestIdleWait bounds a wait in a process that is never idle.
const longestIdleWait = 10 * time.Millisecond

// An idleWaiter gives its goroutine a lower priority than all others.
//
// Go has no priorities, and polls the network only when a processor runs out of goroutines, or else
// every 10 ms. With hundreds of handshakes runnable, a publish would be noticed late and then queue
// behind them at every hand-off. So each round of key exchanges waits for such a poll. It does not
// wait for the last round to end: a slow certificate lookup delays no other.
type idleWaiter struct {
	in, out *os.File // a pipe, opened on first use
}

// wait returns after the scheduler's next poll. Without a pipe, it only yields.
func (w *idleWaiter) wait() {
	if w.in == nil {
		w.in, w.out, _ = os.Pipe()
	}
	raw, err := w.in.SyscallConn()
	if err != nil || w.in.SetReadDeadline(time.Now().Add(longestIdleWait)) != nil {
		runtime.Gosched()
		return
	}
	// Make the pipe readable, but leave it to the runtime's poller to find out.
	var token [1]byte
	written := 0
	_ = raw.Read(func(uintptr) (done bool) {
		if written > 0 {
			return true
		}
		written, _ = w.out.Write(token[:])
		return written == 0
	})
	_ = w.in.SetReadDeadline(time.Time{})
	_, _ = w.in.Read(token[:written])
}

func (w *idleWaiter) close() {
	_ = w.in.Close()
	_ = w.out.Close()
}

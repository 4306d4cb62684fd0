package netloop

import (
	"slices"
	"time"
)

// A watch is how an arrival learns of its client: from the engine's watcher, or from a goroutine.
type watch struct {
	id      int32         // in the watcher, and guarded by its lock
	stopped chan struct{} // closed when the goroutine has ended; nil = there is none
}

// watchInGoroutine is for systems without epoll, and connections where a peek fails. It leaves
// what it reads in conn.prefix.
func (a *arrival) watchInGoroutine() {
	c := a.conn
	a.watch.stopped = make(chan struct{})
	c.engine.arrivals.Go(func() {
		defer close(a.watch.stopped)
		for len(c.prefix) < greetingBytes {
			sent := slices.Grow(c.prefix, 256)
			n, err := a.socket.Read(sent[len(sent):cap(sent)])
			if n > 0 {
				c.prefix = sent[:len(sent)+n]
				a.received(c.prefix)
			}
			if err != nil {
				a.ended() // which does nothing after the start
				return
			}
		}
	})
}

// stopWatching leaves the connection to the caller.
func (a *arrival) stopWatching() {
	if a.watch.stopped == nil {
		a.conn.engine.watcher.remove(a)
		return
	}
	_ = a.socket.SetReadDeadline(time.Unix(1, 0))
	<-a.watch.stopped
	_ = a.socket.SetReadDeadline(time.Time{})
}

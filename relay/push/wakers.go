package push

import (
	"sync"
	"sync/atomic"

	"freshet/relay/internal/fanout"
)

// Wakers is a Fanout of others, which come and go. The zero value has none.
type Wakers struct {
	mu  sync.Mutex
	all map[Fanout]struct{}
}

// Add has w woken until remove is called.
func (ws *Wakers) Add(w Fanout) (remove func()) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.all == nil {
		ws.all = make(map[Fanout]struct{}, 1)
	}
	ws.all[w] = struct{}{}
	return func() {
		ws.mu.Lock()
		defer ws.mu.Unlock()
		if delete(ws.all, w); len(ws.all) == 0 {
			ws.all = nil // an idle topic keeps no map
		}
	}
}

// Wake wakes them all.
func (ws *Wakers) Wake() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for w := range ws.all {
		w.Wake()
	}
}

// WakeKey announces an event with that key. It skips the streams whose filter does not match.
func (ws *Wakers) WakeKey(key []byte) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for w := range ws.all {
		fanout.WakeKey(w, key)
	}
}

// A filteredSignal wakes the goroutine of a stream that may have a key filter.
type filteredSignal struct {
	Signal
	filter atomic.Pointer[fanout.Filter]
}

func (s *filteredSignal) WakeKey(key []byte) {
	if s.filter.Load().Matches(key) {
		s.Wake()
	}
}

// A Signal is a Fanout for one goroutine, which receives from it. Make it with a capacity of 1.
type Signal chan struct{}

// Wake has the next receive return at once.
func (s Signal) Wake() {
	select {
	case s <- struct{}{}:
	default: // it was woken already
	}
}

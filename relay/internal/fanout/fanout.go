// Package fanout wakes the streams of a topic on the event loops that own them.
//
//	Wake, WakeKey ─▶ Fanout ─▶ Part ─ inbox ─▶ Scheduler ─▶ Group ─▶ Conn.Marked
//	any goroutine             one per loop    one per loop   streams of one connection
//
// A wake-up carries no data and costs its caller O(1): a goroutine passes it on to many loops. The
// loop then walks the part in bounded
// turns and marks groups, whose streams the engine polls. Wake-ups that arrive before a walk begins
// are coalesced. A stream with a [Filter] is found through an index of key hashes, so an event
// costs nothing for the streams that it does not match. A sweep is a wake-up that is spread over time.
//
// No stream misses a wake-up, however others join and leave during a walk, but it may get a
// spurious one. Only [Fanout] and [Filter] are safe for concurrent use; the rest belongs to a loop.
package fanout

import (
	"sync"
	"sync/atomic"
	"time"
)

// A Fanout is the push.Fanout of an engine whose streams have the type S.
type Fanout[S any] struct {
	notifier func(loop int) func(*Part[S]) // static: returns a loop's Scheduler.Post

	// Written under mu.
	parts atomic.Pointer[[]*Part[S]] // of the loops that have had a stream
	queue *wakeQueue                 // set before there are more than directParts

	mu   sync.Mutex
	hold time.Duration // guarded by mu
}

// A Part holds the streams of a Fanout that one loop owns.
type Part[S any] struct {
	// Static after construction.
	loop   int
	notify func(*Part[S]) // Scheduler.Post
	hold   atomic.Int64   // a time.Duration

	streams  atomic.Int32
	dirty    atomic.Bool                 // woken, and the walk has not begun
	filtered atomic.Pointer[keyIndex[S]] // nil = no stream has a filter

	wantsSweep atomic.Bool // it was posted for a sweep, apart from any wake-up

	// Owned by the loop.
	groups roster[*Group[S]] // of the streams without a filter
	queued bool              // in Scheduler.walking
	walks  uint32            // how many have begun
	due    time.Duration     // earliest start of the next walk, on the loop's clock

	_ [64]byte // keeps what other goroutines write out of the next object's cache line
}

// New returns a Fanout over the loops of an engine. Its walks begin at least hold apart.
func New[S Stream[S]](loops []*Scheduler[S], hold time.Duration) *Fanout[S] {
	return &Fanout[S]{notifier: func(loop int) func(*Part[S]) { return loops[loop].Post }, hold: hold}
}

func (f *Fanout[S]) loadParts() []*Part[S] {
	if parts := f.parts.Load(); parts != nil {
		return *parts
	}
	return nil
}

// Package topic finds SetHold by a type assertion.
var _ interface{ SetHold(time.Duration) } = (*Fanout[any])(nil)

// SetHold changes the time between walks, from the next walk on. Any goroutine may call it.
func (f *Fanout[S]) SetHold(hold time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hold = hold
	for _, p := range f.loadParts() {
		p.hold.Store(int64(hold))
	}
}

// Part returns the part of the loop with that number, and creates it if necessary. Only that loop
// may call it.
func (f *Fanout[S]) Part(loop int) *Part[S] {
	for _, p := range f.loadParts() {
		if p.loop == loop {
			return p
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	p := &Part[S]{loop: loop, notify: f.notifier(loop)}
	p.hold.Store(int64(f.hold))
	parts := append(f.loadParts(), p) // readers do not look beyond their length
	if len(parts) > directParts && f.queue == nil {
		f.queue = new(wakeQueue)
	}
	f.parts.Store(&parts)
	return p
}

// Len returns the number of streams.
func (f *Fanout[S]) Len() (n int) {
	for _, p := range f.loadParts() {
		n += int(p.streams.Load())
	}
	return n
}

func (p *Part[S]) post() {
	if p.streams.Load() > 0 && !p.dirty.Load() && p.dirty.CompareAndSwap(false, true) {
		p.notify(p)
	}
}

// Left returns how many groups of unfiltered streams the current walk has yet to mark.
func (p *Part[S]) Left() int { return p.groups.left }

// walk marks about budget streams of each kind. It returns the work done, and whether more is left.
func (p *Part[S]) walk(budget int) (work int, more bool) {
	for p.groups.left > 0 && work < budget {
		g := p.groups.step()
		work += len(g.streams.items)
		g.mark()
	}
	if index := p.filtered.Load(); index != nil {
		work += index.walk(budget)
		more = index.isWalking()
	}
	return work, more || p.groups.left > 0
}

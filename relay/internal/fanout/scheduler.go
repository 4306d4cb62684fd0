package fanout

import (
	"container/heap"
	"time"

	"freshet/relay/internal/eventloop"
)

// TurnMarks is about how many streams are marked in one turn of a loop.
const TurnMarks = 512

// A Scheduler walks the woken parts of one loop. Times are durations on the loop's clock.
type Scheduler[S Stream[S]] struct {
	// Post is called from any goroutine, and must have the loop call Woken. It must not block.
	Post func(*Part[S])

	walking eventloop.Queue[*Part[S]]
	held    partHeap[S]
	sweeps  sweeps[S]
	further map[S][]Member[S] // memberships beyond the first, which few streams have
}

// A Member is a stream's place in a group. The zero value is in none.
type Member[S any] struct {
	group *Group[S]
	index uint32 // in group.streams
}

// Woken takes a posted part.
func (sc *Scheduler[S]) Woken(p *Part[S], now time.Duration) {
	if p.wantsSweep.Load() {
		p.wantsSweep.Store(false)
		sc.sweeps.add(p, now)
	} else {
		sc.beginWalk(p, now)
	}
}

// beginWalk walks a part now or later. While it is held back it stays dirty, so more wake-ups cost nothing.
func (sc *Scheduler[S]) beginWalk(p *Part[S], now time.Duration) {
	if p.due > now {
		heap.Push(&sc.held, p)
		return
	}
	p.dirty.Store(false) // before any stream is polled: what comes later wakes again
	p.due = now + time.Duration(p.hold.Load())
	p.walks++
	p.groups.begin()
	if index := p.filtered.Load(); index != nil {
		index.woken = true
	}
	if !p.queued {
		p.queued = true
		sc.walking.Push(p)
	}
}

// Turn marks about budget streams. Parts alternate, so a small one does not wait for a huge one.
func (sc *Scheduler[S]) Turn(now time.Duration, budget int) {
	for len(sc.held) > 0 && sc.held[0].due <= now {
		sc.beginWalk(heap.Pop(&sc.held).(*Part[S]), now)
	}
	for budget > 0 && sc.walking.Len() > 0 {
		p := sc.walking.Pop()
		work, more := p.walk(min(budget, TurnMarks/4))
		budget -= max(1, work)
		if p.queued = more; more {
			sc.walking.Push(p)
		}
	}
	sc.sweeps.step(now)
}

// Busy reports whether a walk is under way.
func (sc *Scheduler[S]) Busy() bool { return sc.walking.Len() > 0 }

// IsBetweenSteps reports whether a sweep is only pausing, so that publishers can be read. The loop may end that
// pause early, once the runtime has polled the network.
func (sc *Scheduler[S]) IsBetweenSteps() bool { return sc.sweeps.owed > 0 }

// Held returns how many parts are held back or wait for a sweep, and when the first of them is due.
func (sc *Scheduler[S]) Held() (parts int, due time.Duration) {
	parts = len(sc.held) + sc.sweeps.queue.Len()
	switch {
	case parts == 0:
		return 0, 0
	case len(sc.held) == 0:
		return parts, sc.sweeps.due()
	case len(sc.held) == parts:
		return parts, sc.held[0].due
	}
	return parts, min(sc.held[0].due, sc.sweeps.due())
}

// Follow has p wake s, a stream of the connection that gs belongs to; a nil filter matches every
// event. The caller polls s afterwards. Following a part twice has no effect.
func (sc *Scheduler[S]) Follow(s S, gs *Groups[S], p *Part[S], filter *Filter) {
	first := s.Membership()
	if first.group != nil && sc.member(s, p) != nil {
		return
	}
	var g *Group[S]
	if filter == nil {
		g = gs.shared(p)
	} else {
		g = gs.private(p, filter)
	}
	switch m := (Member[S]{g, g.streams.add(s)}); {
	case first.group == nil:
		*first = m
	case sc.further == nil:
		sc.further = map[S][]Member[S]{s: {m}}
	default:
		sc.further[s] = append(sc.further[s], m)
	}
	p.streams.Add(1)
}

// Unfollow removes s from all parts.
func (sc *Scheduler[S]) Unfollow(s S) {
	first := s.Membership()
	if first.group == nil {
		return
	}
	sc.leave(*first)
	first.group = nil
	for _, m := range sc.further[s] {
		sc.leave(m)
	}
	delete(sc.further, s)
}

// Refilter replaces the filter of s in all parts that it follows. The caller polls s afterwards.
func (sc *Scheduler[S]) Refilter(s S, filter *Filter) {
	first, further := s.Membership().group, sc.further[s]
	if first == nil || first.filter() == filter {
		return
	}
	sc.Unfollow(s)
	first.owner.First() // unmarks the old groups, which would pile up while the socket is full
	sc.Follow(s, first.owner, first.part, filter)
	for _, m := range further {
		sc.Follow(s, first.owner, m.group.part, filter)
	}
}

// member returns the place of s in p, or nil. s follows at least one part.
func (sc *Scheduler[S]) member(s S, p *Part[S]) *Member[S] {
	if first := s.Membership(); first.group.part == p {
		return first
	}
	further := sc.further[s]
	for i := range further {
		if further[i].group.part == p {
			return &further[i]
		}
	}
	return nil
}

func (sc *Scheduler[S]) leave(m Member[S]) {
	g := m.group
	g.part.streams.Add(-1)
	if moved, ok := g.streams.remove(m.index); ok {
		sc.member(moved, g.part).index = m.index
		if g.streams.left > 0 {
			moved.Poll()
		}
	}
	if len(g.streams.items) == 0 {
		g.dissolve()
	}
}

// A partHeap orders parts by their due time.
type partHeap[S any] []*Part[S]

func (h partHeap[S]) Len() int           { return len(h) }
func (h partHeap[S]) Less(i, j int) bool { return h[i].due < h[j].due }
func (h partHeap[S]) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *partHeap[S]) Push(p any)        { *h = append(*h, p.(*Part[S])) }

func (h *partHeap[S]) Pop() any {
	last := len(*h) - 1
	p := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return p
}

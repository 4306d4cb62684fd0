package fanout

import (
	"time"

	"freshet/relay/internal/eventloop"
)

const (
	// sweepDelay lets the next event of a busy topic wake its streams, which makes the sweep unnecessary.
	sweepDelay = 100 * time.Millisecond
	// sweepTime is over how long sweeps are spread after that. With lateAfter, they end within 0.7 s unless the
	// loop is overloaded.
	sweepTime = 540 * time.Millisecond
	// stepGroups is how many groups a step marks at most. Each takes a write, and an event that arrives
	// meanwhile waits for them all.
	stepGroups = 32
	// stepMarks is how many streams a step marks at most, and how many groups if the sweeps are late. An idle
	// loop sleeps until about so many are due. With fewer, waking it would cost more than a tenth of their writes.
	stepMarks = 256
	// longestSleep makes a small sweep end early.
	longestSleep = 30 * time.Millisecond
	// stepPause is the longest time between two steps that are both due. In it the loop's processor can
	// turn to publishers.
	stepPause = time.Millisecond
	// lateAfter is by how much the sweeps may fall behind their pace. Then they take larger steps, without pauses.
	lateAfter = 2 * longestSleep
)

// Sweep is Wake for something that can wait most of a second. The streams are polled a few at a
// time, so that events are not delayed.
func (f *Fanout[S]) Sweep() {
	for _, p := range f.loadParts() {
		if p.streams.Load() > 0 && p.wantsSweep.CompareAndSwap(false, true) {
			p.notify(p)
		}
	}
}

// Sweep sweeps f, or wakes it if it cannot be swept.
func Sweep(f interface{ Wake() }) {
	if slow, ok := f.(interface{ Sweep() }); ok {
		slow.Sweep()
	} else {
		f.Wake()
	}
}

// A sweep marks the groups and watchers of a part from the last to the first. A removal moves only
// the last group, and no watcher, so it misses none.
type sweep[S any] struct {
	part      *Part[S]
	notBefore time.Duration
	walks     uint32 // of the part when it was asked for; a later one has marked the groups

	groups, watchers int // still to be marked
}

// sweeps are the sweeps of one loop, which run one after the other at an even pace. Each turn of the loop
// takes the share that has become due, so a busy loop needs no turns for them.
type sweeps[S any] struct {
	queue    eventloop.Queue[sweep[S]]
	left     int           // groups and watchers in the queue
	doneUpTo time.Duration // the time up to which the shares are taken
	lastStep time.Duration
	hasMore  bool // the last step has left a part of its share
}

func (ss *sweeps[S]) add(p *Part[S], now time.Duration) {
	s := sweep[S]{part: p, notBefore: now + sweepDelay, walks: p.walks, groups: len(p.groups.items)}
	if index := p.filtered.Load(); index != nil {
		s.watchers = len(index.watchers)
	}
	ss.left += s.groups + s.watchers
	ss.queue.Push(s)
}

func (ss *sweeps[S]) first() *sweep[S] { return &ss.queue.Peek(1)[0] }

// pace returns from when the next share counts, and how long a group or watcher may take. The queue must
// not be empty.
func (ss *sweeps[S]) pace() (since, each time.Duration) {
	begins := ss.first().notBefore
	since = max(begins, ss.doneUpTo)
	each = (begins + sweepTime - since) / time.Duration(max(1, ss.left))
	return since, max(1, min(each, longestSleep/stepGroups))
}

// due returns when an idle loop must wake for a step. The queue must not be empty.
func (ss *sweeps[S]) due() time.Duration {
	since, each := ss.pace()
	if ss.hasMore {
		return min(ss.lastStep+stepPause, since+lateAfter)
	}
	return since + min(longestSleep, each*time.Duration(min(stepMarks, max(1, ss.left))))
}

// step marks the share that is due, or a part of it.
func (ss *sweeps[S]) step(now time.Duration) {
	if ss.queue.Len() == 0 {
		return
	}
	since, each := ss.pace()
	share, most := max(0, (now-since)/each), stepGroups
	if now-since >= lateAfter {
		most = stepMarks
	}
	allowed := int(min(share, time.Duration(most)))
	budget := markBudget{groups: allowed, streams: stepMarks}
	for budget.remains() && ss.isReady(now) {
		s := ss.first()
		before := s.groups + s.watchers
		s.mark(&budget)
		ss.left -= before - s.groups - s.watchers
		if s.groups+s.watchers == 0 {
			ss.queue.Pop()
		}
	}
	marked := time.Duration(allowed - budget.groups)
	ss.doneUpTo, ss.lastStep = since+marked*each, now
	ss.hasMore = marked < share && ss.isReady(now)
}

// isReady reports whether there is a sweep whose delay is over.
func (ss *sweeps[S]) isReady(now time.Duration) bool {
	return ss.queue.Len() > 0 && ss.first().notBefore <= now
}

// A markBudget is what a step may still mark.
type markBudget struct{ groups, streams int }

func (b *markBudget) remains() bool { return b.groups > 0 && b.streams > 0 }

// spend counts a group.
func (b *markBudget) spend(streams int) {
	b.groups--
	b.streams -= streams
}

// mark marks streams until the budget is spent.
func (s *sweep[S]) mark(budget *markBudget) {
	p := s.part
	s.groups = min(s.groups, len(p.groups.items))
	if p.walks != s.walks {
		s.groups = 0
	}
	for s.groups > 0 && budget.remains() {
		s.groups--
		g := p.groups.items[s.groups]
		budget.spend(len(g.streams.items))
		g.mark()
	}
	var watchers []watcher[S]
	if index := p.filtered.Load(); index != nil {
		watchers = index.watchers
	}
	s.watchers = min(s.watchers, len(watchers))
	for s.watchers > 0 && budget.remains() {
		s.watchers--
		if g := watchers[s.watchers].group; g != nil {
			budget.spend(1)
			g.mark()
		}
	}
}

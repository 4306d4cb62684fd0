package fanout

import (
	"time"

	"freshet/relay/internal/eventloop"
)

const (
	// sweepDelay lets the next event of a busy topic wake its streams, which makes the sweep unnecessary.
	sweepDelay = 100 * time.Millisecond
	// sweepTime is the longest time over which sweeps are spread after that. They can end two turns later, or
	// more if the loop is overloaded.
	sweepTime = 550 * time.Millisecond
	// stepGroups is how many groups a step marks at most. Each takes a write, and an event that arrives
	// meanwhile waits for them all.
	stepGroups = 32
	// stepMarks is how many streams a step marks at most, and how many groups if the sweeps are late. An idle
	// loop wakes for so many groups. With fewer, waking it would cost more than a tenth of their writes.
	stepMarks = 256
	// stepPause is the longest time between two steps while groups are owed. In it the loop's processor can
	// turn to publishers.
	stepPause = time.Millisecond
	// longestSleep is the longest time that an idle loop sleeps during a sweep. A large sweep shortens it.
	longestSleep = 20 * time.Millisecond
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

// sweeps are the sweeps of one loop, which run one after the other. A busy loop owes an even share of them at
// each turn, and so needs no turns for them. An idle loop owes stepMarks when it wakes. Both pay in small steps.
type sweeps[S any] struct {
	queue    eventloop.Queue[sweep[S]]
	left     int           // groups and watchers in the queue
	owed     int           // those of them that are due
	counted  time.Duration // the time up to which owed has the shares
	lastTurn time.Duration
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

// deadline returns when all that is left should be marked. The queue must not be empty.
func (ss *sweeps[S]) deadline() time.Duration { return ss.first().notBefore + sweepTime }

// isLate reports whether small steps do not keep up. The queue must not be empty.
func (ss *sweeps[S]) isLate() bool { return ss.owed > 2*stepMarks || ss.lastTurn >= ss.deadline() }

// due returns when the loop must wake for a step. The queue must not be empty.
func (ss *sweeps[S]) due() time.Duration {
	switch {
	case ss.isLate():
		return ss.lastTurn
	case ss.owed > 0:
		return ss.lastTurn + stepPause
	}
	wakeUpsLeft := time.Duration(2 + ss.left/stepMarks) // one is spare, so that the last is not late
	sleep := min(longestSleep, (ss.deadline()-ss.lastTurn)/wakeUpsLeft)
	return max(ss.first().notBefore, ss.lastTurn+sleep)
}

// step marks some of what is owed. Each turn of the loop calls it.
func (ss *sweeps[S]) step(now time.Duration) {
	if !ss.isReady(now) {
		ss.lastTurn = now
		return
	}
	hasSlept := ss.owed == 0 && ss.due() <= now
	ss.lastTurn = now
	ss.addShare(now)
	if hasSlept {
		ss.owed = max(ss.owed, stepMarks)
	}
	budget := markBudget{groups: min(ss.owed, stepGroups), streams: stepMarks}
	if ss.isLate() {
		budget.groups = stepMarks
	}
	ss.owed -= budget.groups
	for budget.remains() && ss.isReady(now) {
		s := ss.first()
		before := s.groups + s.watchers
		s.mark(&budget)
		ss.left -= before - s.groups - s.watchers
		if s.groups+s.watchers == 0 {
			ss.queue.Pop()
		}
	}
	ss.owed = max(0, min(ss.owed+budget.groups, ss.left))
	if !ss.isReady(now) {
		ss.owed = 0
	}
}

// addShare adds to owed what an even pace would have marked by now.
func (ss *sweeps[S]) addShare(now time.Duration) {
	since := max(ss.first().notBefore, ss.counted)
	share := ss.left - ss.owed
	if now < ss.deadline() {
		share = int(time.Duration(share) * (now - since) / (ss.deadline() - since))
	}
	if share > 0 {
		ss.owed += share
		ss.counted = now
	}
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

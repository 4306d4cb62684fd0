package queue

import "time"

// backlogWindow is how long a connection must be read without a stop before its rate is judged. It outlasts
// the round trip in which a far origin learns that it may send again.
const backlogWindow = 500 * time.Millisecond

// A backlog is what the origin holds because the bound has stopped the reading. No protocol says where it
// ends, and a wait for the next bytes may be the network's. So it lasts while either of these holds:
//
//	the queue is well filled and grows   the origin sends faster than items are committed
//	the reading is catching up           it is faster than the origin was before the stop, and has not made up for the stop
//
// It also ends when the origin has been quiet for longer than the reading has stood still.
//
// It has no I/O and no clock. The zero value says that there is none.
type backlog struct {
	since moment  // of the first stop
	rate  float64 // bytes a second with which the queue had filled by then
	read  int     // bytes since then

	stoppedAt     time.Time     // zero = it is being read
	stoppedFor    time.Duration // in all
	lastRead      time.Time     // or when the reading went on
	isInterrupted bool          // the connection has ended

	windowBegan time.Time
	windowHeld  int // bytes in the queue at that time
	windowRead  int // bytes
}

func (b *backlog) isStopped() bool { return !b.stoppedAt.IsZero() }

// stop is called while the bound is reached. The queue holds so many bytes, which began to arrive at oldest.
func (b *backlog) stop(now moment, oldest time.Time, held int) {
	if b.since.at.IsZero() {
		filledIn := max(now.at.Sub(oldest), time.Millisecond)
		*b = backlog{since: now, rate: float64(held) / filledIn.Seconds()}
	}
	if !b.isStopped() {
		b.stoppedAt = now.at
	}
}

// resume is called when there is room again.
func (b *backlog) resume(now time.Time, held int) {
	b.stoppedFor += now.Sub(b.stoppedAt)
	b.stoppedAt, b.lastRead = time.Time{}, now
	b.beginWindow(now, held)
}

func (b *backlog) beginWindow(now time.Time, held int) {
	b.windowBegan, b.windowHeld, b.windowRead = now, held, 0
}

// add is called for each item. isAwaited says that the queue is empty.
func (b *backlog) add(now time.Time, bytes int, isAwaited bool) {
	switch {
	case b.since.at.IsZero():
	case isAwaited && now.Sub(b.lastRead) > b.stoppedFor:
		*b = backlog{}
	default:
		b.read += bytes
		b.windowRead += bytes
		b.lastRead = now
	}
}

// review ends the backlog if it has been read. held is the size of the queue.
func (b *backlog) review(now time.Time, held int) {
	if b.since.at.IsZero() || b.isStopped() || b.isInterrupted || now.Sub(b.windowBegan) < backlogWindow {
		return
	}
	producedSince := func(t time.Time) float64 { return b.rate * now.Sub(t).Seconds() }
	isGaining := float64(b.windowRead) > producedSince(b.windowBegan)
	isCatchingUp := isGaining && float64(b.read) < producedSince(b.since.at)
	if isCatchingUp || held > max(MaxBytes/4, b.windowHeld) {
		b.beginWindow(now, held)
	} else {
		*b = backlog{}
	}
}

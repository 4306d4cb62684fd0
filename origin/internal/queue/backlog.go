package queue

import "time"

// backlogWindow is how long a connection must be read without a stop before its rate is judged. It outlasts
// the round trip in which a far origin learns that it may send again.
const backlogWindow = 500 * time.Millisecond

// A backlog is what the origin holds because the bound has stopped the reading. No protocol says where it
// ends, and a wait for the next bytes may be the network's. So it lasts while either of these holds:
//
//	the queue stays well filled   the origin sends about as fast as items are committed
//	the reading is catching up    it is faster than the origin was before the stop, and has not made up for the stop
//
// It has no I/O and no clock. The zero value says that there is none.
type backlog struct {
	since     moment  // of the first stop
	rate      float64 // bytes a second with which the queue had filled by then
	read      int     // bytes since then
	isStopped bool

	windowBegan time.Time
	windowRead  int // bytes
}

// stop is called while the bound is reached. The queue holds so many bytes, which began to arrive at oldest.
func (b *backlog) stop(now moment, oldest time.Time, held int) {
	if b.since.at.IsZero() {
		filledIn := max(now.at.Sub(oldest), time.Millisecond)
		*b = backlog{since: now, rate: float64(held) / filledIn.Seconds()}
	}
	b.isStopped = true
}

// resume is called when there is room again.
func (b *backlog) resume(now time.Time) { b.isStopped, b.windowBegan, b.windowRead = false, now, 0 }

// add is called for each item.
func (b *backlog) add(bytes int) {
	b.read += bytes
	b.windowRead += bytes
}

// review ends the backlog if it has been read. held is the size of the queue.
func (b *backlog) review(now time.Time, held int) {
	if b.since.at.IsZero() || b.isStopped || now.Sub(b.windowBegan) < backlogWindow {
		return
	}
	producedSince := func(t time.Time) float64 { return b.rate * now.Sub(t).Seconds() }
	isGaining := float64(b.windowRead) > producedSince(b.windowBegan)
	isCatchingUp := isGaining && float64(b.read) < producedSince(b.since.at)
	if isCatchingUp || held > MaxBytes/4 {
		b.resume(now)
	} else {
		*b = backlog{}
	}
}

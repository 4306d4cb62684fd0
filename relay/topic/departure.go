package topic

import (
	"math/rand/v2"
	"sync/atomic"
	"time"

	"freshet/relay/internal/move"
)

// A departure ends streams one after the other, so that a million clients do not come back in the same second. Each
// subscriber draws a rank when it comes. When the departure has reached its rank, the subscriber leaves the next time
// it is asked for events.
//
// A departure can also end only a share of the streams: a few ranks at a time, and the next time the ranks after them.
type departure struct {
	reached atomic.Uint32 // how many ranks leave; from bit firstRank on, the first of them; and the bit everybody

	due float32 // the part of a rank that release has not sent away yet; owned by its caller
}

const (
	ranks     = 1 << 8 // every uint8 is a rank
	firstRank = 16
	everybody = 1 << 31 // set if all subscribers leave in the end

	departureSteps = 64     // of run, at most
	mostReleased   = 1. / 8 // the share of one release
)

// drawRank draws a rank. While only a share of the subscribers leaves, it avoids ranks that leave now.
func (d *departure) drawRank(manner move.Manner) uint8 {
	rank := rankWith(uint8(rand.Uint32()), manner)
	for range 8 {
		if !d.includes(rank) {
			break
		}
		rank = rankWith(uint8(rand.Uint32()), manner)
	}
	return rank
}

func (d *departure) includes(rank uint8) bool {
	r := d.reached.Load()
	return uint32(rank-uint8(r>>firstRank)) < r&(1<<firstRank-1)
}

func (d *departure) isForEverybody() bool { return d.reached.Load()&everybody != 0 }

// release sends a share of the subscribers away, unless run has begun. Small shares add up until they are a whole rank.
// It returns true if the subscribers must be woken.
func (d *departure) release(share float64) bool {
	d.due += float32(min(share, mostReleased) * ranks)
	before, n := d.reached.Load(), uint32(d.due)
	if n == 0 || before&everybody != 0 {
		return false
	}
	d.due -= float32(n)
	first := uint8(before>>firstRank + before)
	return d.reached.CompareAndSwap(before, uint32(first)<<firstRank|n)
}

// run reaches all ranks step by step, and calls wake after each step. It takes a millisecond for each subscriber, but
// not longer than most. When stop is closed, it takes the last step at once.
func (d *departure) run(subscribers int, most time.Duration, wake func(), stop <-chan struct{}) {
	d.runOver(departureWindow(subscribers, most), wake, stop)
}

func departureWindow(subscribers int, most time.Duration) time.Duration {
	return min(most, time.Duration(subscribers)*time.Millisecond)
}

// runOver is run for a given duration.
func (d *departure) runOver(window time.Duration, wake func(), stop <-chan struct{}) {
	const shortest = 10 * time.Millisecond // between two steps
	if step := max(window/departureSteps, shortest); window > step {
		tick := time.NewTicker(step)
		defer tick.Stop()
	steps:
		for passed := step; passed < window; passed += step {
			d.reached.Store(everybody | uint32(ranks*passed/window))
			wake()
			select {
			case <-tick.C:
			case <-stop:
				break steps
			}
		}
	}
	d.reached.Store(everybody | ranks)
	wake()
}

func (d *departure) cancel() { d.reached.Store(0) }

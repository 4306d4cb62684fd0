package origin

import (
	"sync"
	"time"
)

// An EventTime reads the time that the origin gave an item; see package mapping. Its methods may be called concurrently.
type EventTime interface {
	// InMessage reports whether the time is in the message, and holds for all its items.
	InMessage() bool
	// Read returns the time in the data of an item, or of a message.
	Read(data []byte) (time.Time, error)
}

// eventDelayWindow is for how many seconds the delay of an item counts.
const eventDelayWindow = 10

// eventDelayKept is how long the last delay stands for a feed that pauses. Prometheus scrapes once a
// minute by default, and could otherwise miss every item of a sparse feed.
const eventDelayKept = time.Minute

// eventDelays has the least delay of each of the last seconds. Any goroutine may use it.
type eventDelays struct {
	mu      sync.Mutex
	seconds [eventDelayWindow]leastDelay // by Unix time, modulo their number
	last    leastDelay                   // the newest of them
	newest  time.Time                    // of all items, but not beyond their commits
}

type leastDelay struct {
	delay time.Duration
	at    time.Time // of the second's last commit
}

// add takes the time of the newest item that has just been committed.
func (d *eventDelays) add(newest time.Time) {
	now := time.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	followsPause := now.Sub(d.last.at) >= eventDelayWindow*time.Second
	if followsPause && !newest.After(d.newest) {
		return // as when a quiet origin repeats its last score at each reconnect
	}
	d.newest = later(d.newest, newest)
	if d.newest.After(now) {
		d.newest = now
	}
	second, delay := &d.seconds[now.Unix()%eventDelayWindow], now.Sub(newest)
	if second.at.Unix() == now.Unix() {
		delay = min(delay, second.delay)
	}
	*second = leastDelay{delay, now}
	d.last = *second
}

// EventDelay returns the least time from an item's EventTime to its commit, among the items of the last ten
// seconds, or else of the last second that had any. It is negative if the origin's clock is ahead. ok is
// false after a minute without items.
func (s *Source) EventDelay() (least time.Duration, ok bool) {
	d := &s.delays
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, second := range d.seconds {
		isRecent := time.Since(second.at) < eventDelayWindow*time.Second
		if isRecent && (!ok || second.delay < least) {
			least, ok = second.delay, true
		}
	}
	if !ok && time.Since(d.last.at) < eventDelayKept {
		return d.last.delay, true
	}
	return least, ok
}

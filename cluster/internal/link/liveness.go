package link

import (
	"slices"
	"sync/atomic"
	"time"
)

// An idle relay spends more CPU on waking up than on its pings. So all links ping at the same
// instant, and nothing polls while they are healthy.

const (
	pingOverdue  = MaxSilence / 2 // without a ping; then silence is checked every silenceCheck
	silenceCheck = 100 * time.Millisecond
	MaxRoundTrip = 600 * time.Millisecond // a longer measurement shows a stall, not distance
	maxExcuses   = 5                      // so many stalls of this process excuse a silence; see silenceLeft
)

// UntilPing returns the time to the next multiple of PingEvery on the wall clock. Nearby relays with
// synchronized clocks therefore also receive their pings together. Correctness does not depend on it.
func UntilPing() time.Duration {
	now := time.Now()
	return now.Truncate(PingEvery).Add(PingEvery).Sub(now)
}

// age returns the nanoseconds since the link began. Unlike Unix time it does not jump when the wall
// clock is set, which would hide a dead link or end a live one.
func (l *Link) age() int64 { return int64(time.Since(l.began)) }

// heardAt returns when the last byte came, with a monotonic reading.
func (l *Link) heardAt() time.Time { return l.began.Add(time.Duration(l.lastHeard.Load())) }

// watchSilence ends the link when nothing was heard for its silenceLimit.
func (l *Link) watchSilence() {
	defer l.overdue.Stop()
	var stalls excuses
	for {
		select {
		case <-l.done:
			return
		case due := <-l.overdue.C:
			left := l.silenceLeft(due, &stalls)
			if left <= 0 {
				l.End(ErrSilent)
				return
			}
			l.overdue.Reset(min(left, silenceCheck))
		}
	}
}

// excuses counts the stalls of this process since the link's last byte.
type excuses struct {
	count    int
	received uint64 // by the link, at the last stall
}

// silenceLeft returns how much longer the link may be silent, at a check that was due at the given time.
// Bytes may be waiting unread, because this process was stopped or receive is slow. But a process that
// stalls every second would have read them in between, and must not keep a dead link for ever.
func (l *Link) silenceLeft(due time.Time, stalls *excuses) time.Duration {
	now, isExcused := time.Now(), l.handling.Load()
	if now.Sub(due) > PingEvery {
		if received := l.received.Load(); received != stalls.received {
			*stalls = excuses{received: received}
		}
		stalls.count++
		isExcused = isExcused || stalls.count <= maxExcuses
	}
	if isExcused {
		l.lastHeard.Store(l.age())
	}
	return l.silenceLimit() - now.Sub(l.heardAt())
}

// recentLeast is the minimum round-trip time of about the last 30 seconds. Older samples may be from
// another route. Only the link's reader adds samples.
type recentLeast struct {
	last  []time.Duration
	least atomic.Int64
}

func (r *recentLeast) add(trip time.Duration) {
	const kept = 10
	r.last = append(r.last[max(0, len(r.last)-kept+1):], max(trip, 0))
	r.least.Store(int64(slices.Min(r.last)))
}

// maxPromptRoundTrip is the longest round trip of a link that vouches. A ping waits behind the messages
// that were queued before it, so a longer one shows a backlog.
const maxPromptRoundTrip = 2 * time.Second

// pingTimes are when a link's pings were read, as durations since it began.
type pingTimes struct {
	last atomic.Int64
	// trusted is when pings count again after a silence. Those that are read right after it may have
	// waited in the socket while this process was stopped.
	trusted atomic.Int64
}

// notePing is called by the link's reader.
func (l *Link) notePing() {
	now := time.Since(l.began)
	if now-time.Duration(l.pings.last.Load()) > MaxSilence {
		l.pings.trusted.Store(int64(now + PingEvery))
	}
	l.pings.last.Store(int64(now))
}

// IsPrompt reports whether the pings show that the link delivers without delay.
func (l *Link) IsPrompt() bool {
	last := time.Duration(l.pings.last.Load())
	isRecent := time.Since(l.began)-last <= MaxSilence
	isTrusted := last >= time.Duration(l.pings.trusted.Load())
	return isRecent && isTrusted && time.Duration(l.delay.Load()) <= maxPromptRoundTrip
}

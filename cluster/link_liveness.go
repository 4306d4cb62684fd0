package cluster

import (
	"context"
	"slices"
	"sync/atomic"
	"time"
)

// An idle relay spends more CPU on waking up than on its pings. So all links ping at the same
// instant, and nothing polls while they are healthy.

const (
	pingOverdue  = maxSilence / 2 // without a ping; then silence is checked every silenceCheck
	silenceCheck = 100 * time.Millisecond
	maxRoundTrip = 600 * time.Millisecond // a longer measurement shows a stall, not distance
	maxExcuses   = 5                      // so many stalls of this process excuse a silence; see silenceLeft
)

// untilPing returns the time to the next multiple of pingEvery on the wall clock. Nearby relays with
// synchronized clocks therefore also receive their pings together. Correctness does not depend on it.
func untilPing() time.Duration {
	now := time.Now()
	return now.Truncate(pingEvery).Add(pingEvery).Sub(now)
}

// age returns the nanoseconds since the link began. Unlike Unix time it does not jump when the wall
// clock is set, which would hide a dead link or end a live one.
func (l *link) age() int64 { return int64(time.Since(l.began)) }

// heardAt returns when the last byte came, with a monotonic reading.
func (l *link) heardAt() time.Time { return l.began.Add(time.Duration(l.lastHeard.Load())) }

// watchSilence ends the link when nothing was heard for its silenceLimit.
func (l *link) watchSilence() {
	defer l.overdue.Stop()
	var stalls excuses
	for {
		select {
		case <-l.done:
			return
		case due := <-l.overdue.C:
			left := l.silenceLeft(due, &stalls)
			if left <= 0 {
				l.end(errSilent)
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
func (l *link) silenceLeft(due time.Time, stalls *excuses) time.Duration {
	now, isExcused := time.Now(), l.handling.Load()
	if now.Sub(due) > pingEvery {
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

// roundTrip returns how far away a relay is: its delay, without a stall.
func (ls *Links) roundTrip(name string) time.Duration { return min(ls.delay(name), maxRoundTrip) }

// delay returns the last measured round-trip time to a relay. It is maxRoundTrip before the first
// measurement, and 0 once the link has ended.
func (ls *Links) delay(name string) time.Duration {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	p := ls.peers[name]
	switch {
	case p == nil, p.link == nil && ls.records[name].links > 0:
		return 0
	case p.link == nil, !p.link.measured.Load():
		return maxRoundTrip
	}
	return max(time.Duration(p.link.delay.Load()), 0)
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

// shortestTrip returns the least round-trip time that the link to a relay has had lately; 0 if none was measured.
func (ls *Links) shortestTrip(name string) time.Duration {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if p := ls.peers[name]; p != nil && p.link != nil {
		return time.Duration(p.link.distance.least.Load())
	}
	return 0
}

// reportLost calls onDown for relays that have had no link for pingEvery: a broken link may be back
// in a moment.
func (ls *Links) reportLost(ctx context.Context) {
	unlinked := make(chan struct{}, 1)
	ls.mu.Lock()
	ls.unlinked = unlinked
	ls.mu.Unlock()
	for {
		lost, wait := ls.takeLost()
		next := time.After(wait)
		for _, name := range lost {
			ls.onDown(name)
		}
		select {
		case <-ctx.Done():
			return
		case <-unlinked:
		case <-next:
		}
	}
}

// takeLost returns the relays to report as down, and how long until the next one is due.
func (ls *Links) takeLost() (lost []string, wait time.Duration) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	wait = time.Hour
	for name, p := range ls.peers {
		if p.link != nil || p.reportedDown {
			continue
		}
		if left := pingEvery - time.Since(p.since); left > 0 {
			wait = min(wait, left)
		} else {
			p.reportedDown = true
			lost = append(lost, name)
		}
	}
	return lost, wait
}

// noteUnlinked tells reportLost that a relay has no link. The caller holds mu.
func (ls *Links) noteUnlinked() {
	select {
	case ls.unlinked <- struct{}{}:
	default:
	}
}

package netloop

import "time"

const (
	// A turn, and the kernel's unsent bytes, are each what the path carries in turnTime.
	turnTime    = time.Second / 16
	leastTurn   = 4 << 10
	sampleEvery = 200 * time.Millisecond // or each round trip, if that is longer
)

// A tcpSocket is a socket whose kernel reports on the path, and can be tuned to it.
type tcpSocket interface {
	chooseCongestionControl() string
	samplePath() (pathSample, bool)
	// limitRate limits the bytes that the kernel sends in a second; 0 = no limit.
	limitRate(bytes int64)
	limitUnsent(bytes int)
	// hasRoom reports whether the kernel is below that limit. If not, the poller reports when it is.
	hasRoom() bool
}

// A pathSample is what the kernel knows of a connection.
type pathSample struct {
	at                     time.Duration // on the loop's clock
	roundTrip, queueing    time.Duration // the second is the part above the shortest round trip
	pacingRate, windowRate int64         // bytes a second

	// These count from the connection's beginning. Segments wrap.
	bytes                              uint64
	segments, retransmitted, delivered uint32
}

// fitToPath follows the path's rate. A fast path keeps the limits of any other connection.
func (c *conn) fitToPath() {
	m, now := c.mirror, c.loop.elapsed
	if m.tcp == nil || now-m.path.at < max(sampleEvery, m.path.roundTrip) {
		return
	}
	last := m.path
	path, ok := m.tcp.samplePath()
	path.at = now
	m.path = path
	if !ok {
		return
	}
	if m.brake.update(last, path) {
		m.tcp.limitRate(m.brake.limit)
	}
	rate := min(path.pacingRate, path.windowRate)
	if m.brake.limit > 0 {
		rate = min(rate, m.brake.limit)
	}
	turn := int(min(turnBytes, max(leastTurn, rate/int64(time.Second/turnTime))))
	if turn != m.turn {
		m.turn = turn
		m.tcp.limitUnsent(min(turn, c.engine.UnsentBytes))
	}
}

const (
	overflowLoss    = 0.1                   // share of the segments that are retransmissions
	overflowDelay   = 20 * time.Millisecond // of queueing; loss alone is no overflow
	overflowPacing  = 1.5                   // times the rate that arrives; BBR's probes stay below it
	leastSegments   = 10                    // that must have arrived, to tell a rate
	brakeShare      = 0.9                   // of the rate that arrives
	brakeRoundTrips = 12                    // BBR remembers a rate for ten
)

// A brake keeps a connection below its path's rate for a while, after it has overflowed the path's queue.
//
// BBR ignores loss, and learns that a path has become slower only while data waits in the socket. A live feed
// leaves none waiting, so BBR can go on at several times the path's rate. Half of the segments are then lost,
// and all topics wait for the retransmissions. So the limit comes from what arrives, not from BBR's estimate.
type brake struct {
	limit int64         // bytes a second; 0 = none
	until time.Duration // on the loop's clock
}

// update takes two consecutive samples, and reports whether the limit has changed.
func (b *brake) update(last, now pathSample) bool {
	if b.limit > 0 {
		if now.at >= b.until {
			b.limit = 0
		}
		return b.limit == 0
	}
	period, usual := now.at-last.at, max(sampleEvery, now.roundTrip)
	sent, delivered := float64(now.segments-last.segments), float64(now.delivered-last.delivered)
	hasPaused := period > 3*usual
	if hasPaused || min(sent, delivered) < leastSegments {
		return false
	}
	arriving := float64(now.bytes-last.bytes) * delivered / sent / period.Seconds()
	overflows := float64(now.retransmitted-last.retransmitted) >= overflowLoss*sent && now.queueing >= overflowDelay
	if !overflows || float64(now.pacingRate) < overflowPacing*arriving {
		return false
	}
	b.limit, b.until = int64(brakeShare*arriving), now.at+brakeRoundTrips*usual
	return true
}

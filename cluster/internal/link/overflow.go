package link

import "time"

// BBR does not slow down for lost packets. So a link with a backlog overflows a short queue on its path,
// and for seconds when it first finds the path's rate. Other links on that path then lose packets and
// their retransmissions, and their quiet topics wait. So a link that sees an overflow stays below the
// path's rate for a moment. Loss alone is no overflow: the round trip must have grown too.
const (
	overflowLoss  = 0.05                  // share of the segments between two pings that are retransmissions
	overflowDelay = 20 * time.Millisecond // by which the round trip exceeds the shortest
	drainShare    = 0.85                  // of the path's rate, less twice the loss: links that share a path overrate it
	leastShare    = 0.5
	drainFor      = 2 * time.Second
)

// A pathSample is what the kernel knows of a connection with BBR.
type pathSample struct {
	segments, retransmitted uint32 // sent so far; they wrap
	queueing                time.Duration
	rate                    uint64 // of the path, in bytes a second
}

// overflowBrake decides when a link sends below its path's rate.
type overflowBrake struct {
	last  pathSample
	limit uint64        // bytes a second; 0: none
	until time.Duration // the link's age at which the limit ends
}

// update takes a sample at an age of the link, and reports whether the limit has changed.
func (b *overflowBrake) update(s pathSample, age time.Duration) bool {
	sent, lost := s.segments-b.last.segments, s.retransmitted-b.last.retransmitted
	b.last = s
	overflows := lost > 1 && float64(lost) >= overflowLoss*float64(sent) && s.queueing >= overflowDelay
	switch {
	case b.limit == 0 && overflows:
		share := max(drainShare-2*float64(lost)/float64(max(sent, lost)), leastShare)
		b.limit, b.until = uint64(share*float64(s.rate)), age+drainFor
	case b.limit != 0 && age >= b.until:
		b.limit = 0
	default:
		return false
	}
	return true
}

package link

import (
	"sync/atomic"
	"time"
)

// A Route is what gossip says about the two ends of a link. A nil route joins relays that may own topics.
type Route struct {
	FromEdge    bool
	toEdge      atomic.Bool
	otherRegion atomic.Bool
}

// SetPeer describes the other end. It may be called while a link uses the route.
func (r *Route) SetPeer(isEdge, isInOtherRegion bool) {
	r.otherRegion.Store(isInOtherRegion)
	r.toEdge.Store(isEdge)
}

func (r *Route) isToEdge() bool     { return r != nil && r.toEdge.Load() }
func (r *Route) leavesRegion() bool { return r != nil && r.otherRegion.Load() }
func (r *Route) hasEdge() bool      { return r != nil && (r.FromEdge || r.toEdge.Load()) }

// isFair reports whether the link may be slow, so that a follower's events take turns by topic. Between
// nearby relays that may own topics, one queue for all is cheaper.
func (l *Link) isFair() bool { return l.config.Route.hasEdge() || l.far() }

const (
	// silentTrips is how many round trips a link with an edge may be silent beyond MaxSilence. TCP's
	// retransmission timeout is about two of them at first, and doubles with each further loss.
	silentTrips = 8
	// maxEdgeSilence leaves a publish time to take a detour before it fails.
	maxEdgeSilence = 3 * time.Second
	// missedAfter is the silence that ends any link once another relay has lost the peer too.
	missedAfter = 2*PingEvery + silenceCheck
)

// silenceLimit returns after how long a silence the link ends. No failover waits for an edge's link; see
// EndIfSilent.
func (l *Link) silenceLimit() time.Duration {
	if !l.config.Route.hasEdge() {
		return MaxSilence
	}
	roundTrip := min(max(time.Duration(l.delay.Load()), 0), MaxRoundTrip)
	return min(MaxSilence+silentTrips*roundTrip, maxEdgeSilence)
}

// EndIfSilent ends a link with an edge that has been silent for missedAfter, and reports whether it did.
func (l *Link) EndIfSilent() bool {
	if !l.config.Route.hasEdge() || l.handling.Load() || time.Since(l.heardAt()) < missedAfter {
		return false
	}
	l.End(ErrSilent)
	return true
}

// tuneSocket adapts the connection to its path, once that is known. The link's writer calls it.
func (l *Link) tuneSocket() {
	s := l.wire.Socket
	if s == nil || s.raw == nil {
		return
	}
	if !l.out.isUnsentLimited && l.isFair() {
		l.out.isUnsentLimited = true
		s.raw.limitUnsent(fairPart) // what the kernel holds can be neither overtaken nor skipped
	}
	if l.congestion.Load() == nil && l.measured.Load() {
		l.congestion.Store(new(s.raw.chooseCongestionControl()))
	}
	if l.congestionControl() == "bbr" && (l.Pending() > 0 || l.out.brake.limit != 0) { // a thin link causes no overflow
		sample, ok := s.raw.samplePath()
		if ok && l.out.brake.update(sample, time.Duration(l.age())) {
			s.raw.limitRate(l.out.brake.limit)
		}
	}
}

// congestionControl returns the name of the algorithm with which this side sends; "": it is not known.
func (l *Link) congestionControl() string {
	if name := l.congestion.Load(); name != nil {
		return *name
	}
	return ""
}

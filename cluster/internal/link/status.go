package link

import (
	"sync/atomic"
	"time"
)

// Traffic is a number of bytes, without the framing of TLS and HTTP/2.
type Traffic struct {
	Received, Sent uint64 // compressed
	SentText       uint64 // before compression
}

type counters struct{ received, sent, sentText atomic.Uint64 }

func (c *counters) load() Traffic {
	return Traffic{Received: c.received.Load(), Sent: c.sent.Load(), SentText: c.sentText.Load()}
}

// Traffic returns the sum of all links, those that ended included.
func (s *Shared) Traffic() Traffic { return s.load() }

// Status is what a link has measured.
type Status struct {
	Peer       string
	HasEdge    bool // at either end
	Began      time.Time
	Heard      time.Time     // when the last byte came
	IsMeasured bool          // a ping was answered; until then the next three are 0
	RoundTrip  time.Duration // of the last ping; negative if the clock was set back meanwhile
	Distance   time.Duration // the least round trip of about the last 30 seconds
	Shortest   time.Duration // the least so far
	Ahead      time.Duration // the peer's clock minus this one's, less the time that its ping took
	Congestion string        // the TCP algorithm with which this side sends; "": not known
	Traffic
}

// Status takes no lock and does not allocate, so the protocol may ask in every step.
func (l *Link) Status() Status {
	return Status{
		Peer:       l.peer,
		HasEdge:    l.config.Route.hasEdge(),
		Began:      l.began,
		Heard:      l.heardAt(),
		IsMeasured: l.measured.Load(), // before the round trips, which the reader stores first
		RoundTrip:  time.Duration(l.delay.Load()),
		Distance:   time.Duration(l.distance.least.Load()),
		Shortest:   time.Duration(l.shortest.Load()),
		Ahead:      time.Duration(l.ahead.Load()),
		Congestion: l.congestionControl(),
		Traffic:    l.load(),
	}
}

// Wire returns the link's wire. Only the link may read and write it.
func (l *Link) Wire() Wire { return l.wire }

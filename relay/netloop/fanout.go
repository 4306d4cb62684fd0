package netloop

import (
	"time"

	"freshet/relay/internal/fanout"
	"freshet/relay/push"
)

type streamFanout = fanout.Fanout[*stream]

// NewFanout returns a push.Fanout without streams.
func (e *Engine) NewFanout(hold time.Duration) push.Fanout {
	e.setup()
	return fanout.New(e.schedulers, hold)
}

// woken is the task that takes a wake-up into its loop.
type woken fanout.Part[*stream]

func (p *woken) run(l *loop) { l.fanouts.Woken((*fanout.Part[*stream])(p), l.elapsed) }

// Membership implements fanout.Stream.
func (s *stream) Membership() *fanout.Member[*stream] { return &s.member }

// Poll implements fanout.Stream.
func (s *stream) Poll() {
	if s.conn.phase < closing && s.flags&blocked == 0 {
		s.conn.wait(s)
	}
}

// Marked implements fanout.Conn.
func (c *conn) Marked() {
	if len(c.unsent) == 0 {
		c.loop.queueServe(c)
	}
}

// warmed is how many streams are looked at ahead of being asked.
const warmed = 16

// warm prefetches the next few streams and their HTTP/2 state, and returns how many. Nothing has touched
// that memory since the last event. Read in a row, their cache misses overlap.
func (l *loop) warm(next []*stream) int {
	next = next[:min(len(next), warmed)]
	if len(next) < 4 {
		return len(next)
	}
	var seen byte
	for _, s := range next {
		seen += byte(s.flags)
	}
	for _, s := range next {
		if s.h2 != nil && s.h2.Closed() {
			seen++
		}
	}
	l.seen += seen // or the compiler would leave the reads out
	return len(next)
}

// warmFirst prefetches the first marked stream of each connection. Most connections have only one.
func (l *loop) warmFirst(conns []*conn) {
	first := make([]*stream, 0, warmed)
	for _, c := range conns {
		if g := c.groups.First(); g != nil {
			first = append(first, g.Upcoming()[0])
		}
	}
	l.warm(first)
}

package h3

import (
	"time"

	"freshet/relay/internal/fanout"
	"freshet/relay/push"
)

type streamFanout = fanout.Fanout[*stream]

// NewFanout returns a push.Fanout without streams.
func (s *Server) NewFanout(hold time.Duration) push.Fanout {
	s.setup()
	return fanout.New(s.schedulers, hold)
}

// woken is the task that takes a wake-up into its loop.
type woken fanout.Part[*stream]

func (p *woken) run(l *loop) { l.fanouts.Woken((*fanout.Part[*stream])(p), l.elapsed) }

// Membership implements fanout.Stream.
func (s *stream) Membership() *fanout.Member[*stream] { return &s.member }

// Poll implements fanout.Stream.
func (s *stream) Poll() { s.conn.loop.mark(s) }

// Marked implements fanout.Conn.
func (c *conn) Marked() {
	for g := c.groups.First(); g != nil; g = c.groups.First() {
		c.loop.mark(g.Next())
	}
}

package netloop

import (
	"net"
	"sync/atomic"
	"time"

	"freshet/relay/h2"
	"freshet/relay/push"
)

// turnChecks is about how many streams a loop checks for slowness in one turn.
const turnChecks = 4096

// Slowest implements push.Engine. The loops look at all of their streams for that, in rounds of one
// turn each. A connection can be missed if others close meanwhile.
func (e *Engine) Slowest(most int) (slowest []push.Slow) {
	e.setup()
	checked := make([]int, len(e.loops))
	for more := true; more; {
		round := &findSlow{search: push.FindSlow(most, len(e.loops)), checked: checked}
		for _, l := range e.loops {
			l.push(round)
		}
		slowest = push.Slowest(append(slowest, round.search.Wait()...), most)
		more = round.more.Load()
	}
	return slowest
}

// findSlow is the task that has a loop look for slow streams among its next connections.
type findSlow struct {
	search  *push.SlowSearch
	checked []int       // connections, by loop; each loop owns its element
	more    atomic.Bool // a loop has further connections
}

func (f *findSlow) run(l *loop) {
	f.search.Answer(func(add func(push.Body, net.Addr, time.Duration)) {
		next := &f.checked[l.id]
		for work := 0; work < turnChecks && *next < len(l.conns); *next++ {
			c := l.conns[*next]
			c.findSlow(add)
			work += max(1, int(c.streams))
		}
		if *next < len(l.conns) {
			f.more.Store(true)
		}
	})
}

// findSlow calls add for each subscriber that waits for the client. Of a mirror, only the busiest topic is named.
func (c *conn) findSlow(add func(push.Body, net.Addr, time.Duration)) {
	full := c.isFull()
	check := func(s *stream) {
		since := s.since
		if full {
			since = c.progress
		}
		if (full || s.flags&blocked != 0) && s.flags&(subscriber|gone) == subscriber {
			add(s.body, c.remote, time.Duration(c.loop.tick-since)*tickLength)
		}
	}
	switch {
	case c.mirror != nil && full:
		if s := c.mirror.busiest(); s != nil {
			check(s)
		}
	case c.http2 != nil:
		c.http2.Each(func(s *h2.Stream) { check(s.Owner.(*stream)) })
	case c.only != nil:
		check(c.only)
	}
}

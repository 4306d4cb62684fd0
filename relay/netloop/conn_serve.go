package netloop

import (
	"golang.org/x/net/http2"

	"freshet/relay/push"
)

const (
	turnBytes = 64 << 10 // sent on one connection in one turn
	quantum   = 16 << 10 // sent of one stream before it is the next one's turn
	leastRoom = 512      // with less room left no frame is begun, so that frames are not tiny
	frameRoom = 16       // for a HTTP/2 frame header, or a chunk's size and line ends
)

// serve asks the connection's streams for data, and writes it all at once. Without more it asks only those that a fanout has marked, so
// that live events do not wait for replays.
func (c *conn) serve(more bool) {
	l := c.loop
	if c.phase >= closing || len(c.unsent) > 0 {
		return
	}
	out := c.appendControl(l.out[:0])
	switch {
	case c.mirror != nil:
		out = c.serveMirror(out)
	case more:
		out = c.serveWaiting(c.serveMarked(out))
	default:
		out = c.serveMarked(out)
	}
	out = c.appendControl(out)
	l.out = out[:0]
	if len(out) > 0 {
		c.send(out)
	}
	switch {
	case c.phase == closed:
	case c.cause == errBrokenOff:
		c.reset()
	case c.http2 == nil && c.only == nil || c.http2 != nil && c.http2.Done():
		c.finish(nil)
	case len(c.unsent) > 0: // flush or the batch comes back
	default:
		c.queueRemaining()
	}
}

// queueRemaining schedules what did not fit into the last write.
func (c *conn) queueRemaining() {
	if c.groups.First() != nil {
		c.loop.queueServe(c)
	}
	if c.waiting != nil || c.mirror != nil && c.mirror.canSend() {
		c.loop.queueServeMore(c)
	}
}

// appendControl appends the protocol's own frames.
func (c *conn) appendControl(out []byte) []byte {
	if c.http2 == nil {
		return out
	}
	if p := c.http2.Output(); len(p) > 0 {
		out = append(out, p...)
		c.http2.Flushed(len(p))
	}
	return out
}

// serveMarked asks the streams of marked groups, as far as there is room.
func (c *conn) serveMarked(out []byte) []byte {
	for g := c.groups.First(); g != nil; g = c.groups.First() {
		warm := 0
		for g.Left() > 0 {
			if turnBytes-len(out) < leastRoom {
				return out
			}
			if warm--; warm < 0 {
				warm = c.loop.warm(g.Upcoming())
			}
			s := g.Next()
			if s.flags&(inWaiting|blocked) == 0 {
				out = c.pull(s, out, quantum)
			}
		}
	}
	return out
}

// serveWaiting asks each waiting stream once, as far as there is room.
func (c *conn) serveWaiting(out []byte) []byte {
	for last := c.waiting; c.waiting != nil && turnBytes-len(out) >= leastRoom; {
		s := c.popWaiting()
		s.flags &^= inWaiting
		if s.flags&gone == 0 {
			out = c.pull(s, out, quantum)
		}
		if s == last {
			break
		}
	}
	return out
}

// popWaiting removes the first waiting stream. It keeps its flag.
func (c *conn) popWaiting() *stream {
	s := c.waiting.next
	if s == c.waiting {
		c.waiting = nil
	} else {
		c.waiting.next = s.next
	}
	s.next = nil
	return s
}

// wait has s asked in one of the next turns.
func (c *conn) wait(s *stream) {
	if s.flags&(inWaiting|gone) != 0 {
		return
	}
	s.flags |= inWaiting
	if c.waiting == nil {
		s.next = s
	} else {
		s.next = c.waiting.next
		c.waiting.next = s
	}
	c.waiting = s
	if len(c.unsent) == 0 {
		c.loop.queueServeMore(c)
	}
}

// pull appends data of s, up to budget bytes.
func (c *conn) pull(s *stream, out []byte, budget int) []byte {
	l := c.loop
	if s.flags&interim != 0 {
		s.flags &^= interim
		if s.head == nil {
			out = s.h2.AppendHeaders(out, 100, nil, false)
		}
	}
	if s.head != nil {
		out = s.appendHead(out)
		s.head = nil
		if s.flags&headOnly != 0 {
			c.drop(s, nil)
			return out
		}
	}
	for {
		room := min(turnBytes-frameRoom-len(out), budget)
		if room < leastRoom {
			c.wait(s)
			return out
		}
		if s.h2 != nil {
			window := s.h2.Window()
			if window == 0 {
				c.block(s)
				return out
			}
			room = min(room, window)
		}
		p, end := s.body.Next(room)
		if len(p) == 0 && !end {
			if s.flags&heartbeatDue == 0 {
				return out
			}
			s.flags &^= heartbeatDue
			if p = s.body.Heartbeat(room); len(p) == 0 {
				return out
			}
			l.count.Heartbeats++
		}
		aborts := end && push.WantsAbort(s.body)
		out = s.appendData(out, p, end && !aborts)
		s.since = l.tick
		l.count.Frames++
		if aborts {
			c.breakOff(s)
		}
		if end {
			reconnect := c.http2 != nil && push.WantsReconnect(s.body)
			if c.drop(s, nil); reconnect {
				c.goAway()
			}
			return out
		}
		budget -= len(p)
	}
}

// breakOff makes the client see that the response of s is incomplete. With chunks, the lack of the last
// one says so.
func (c *conn) breakOff(s *stream) {
	switch {
	case s.h2 != nil:
		s.h2.Reset(http2.ErrCodeInternal)
	case s.flags&chunked == 0:
		c.cause = errBrokenOff // FIN would be its regular end
	}
}

// block has s wait until the client opens its window, or Engine.Stall has passed.
func (c *conn) block(s *stream) {
	if s.flags&blocked == 0 {
		l := c.loop
		s.flags |= blocked
		s.since = l.tick
		l.wheel.SetBefore(&c.alarm, l.tick+l.stall)
	}
}

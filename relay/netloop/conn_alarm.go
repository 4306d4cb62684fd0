package netloop

import (
	"errors"
	"time"

	"golang.org/x/net/http2"

	"freshet/relay/h2"
	"freshet/relay/push"
)

var (
	errNoPreface = errors.New("netloop: no HTTP/2 preface in time")
	errNoHeader  = errors.New("netloop: a frame or a header was begun and not ended in time")
	errIdle      = errors.New("netloop: the connection was idle for too long")
)

const (
	lingerTime   = time.Second // how long to wait for the client's FIN
	secondGoAway = time.Second // how long to wait for the answer to the PING after the first GOAWAY
)

// setAlarm has check called when the next thing may be due.
func (c *conn) setAlarm() {
	if due, ok := c.check(); ok {
		c.loop.wheel.Set(&c.alarm, due)
	}
}

// check does what is due, and returns when to call it again. When the alarm fires there may be nothing to do, since alarms are not put off.
func (c *conn) check() (next tick, ok bool) {
	l := c.loop
	d := deadline{now: l.tick}
	if c.isFull() && d.passed(c.progress+l.stall) {
		l.count.Stalled++
		c.abort(push.ErrStalled)
	}
	switch c.phase {
	case opening:
		if d.passed(c.since + l.handshake) {
			c.http2.GoAway(http2.ErrCodeSettingsTimeout, errNoPreface.Error())
			c.finish(errNoPreface)
		}
	case goingAway:
		if c.http2 != nil && !c.secondGoAwaySent && d.passed(c.since+ticks(secondGoAway)) {
			c.secondGoAwaySent = true
			c.http2.Shutdown()
			l.queueServe(c)
		}
		c.checkStreams(&d)
	case open:
		if c.streams == 0 && c.handlers == 0 && c.http2 != nil && d.passed(c.since+ticks(c.idleTimeout())) {
			c.http2.GoAway(http2.ErrCodeNo, "idle")
			c.finish(errIdle)
			break
		}
		c.checkStreams(&d)
	}
	if c.queued&toRead != 0 {
		c.begun = l.tick // the rest may have come, and the loop has not read it yet
	}
	if c.partial && (c.phase == open || c.phase == goingAway) && d.passed(c.begun+l.header) {
		c.http2.GoAway(http2.ErrCodeEnhanceYourCalm, errNoHeader.Error())
		c.finish(errNoHeader)
	}
	if c.phase == closing && len(c.unsent) == 0 && d.passed(c.since+ticks(lingerTime)) {
		c.abort(c.cause)
	}
	if c.phase == closed {
		return 0, false
	}
	return d.next, d.set
}

// checkStreams ends stalled streams, and has silent ones send heartbeats.
func (c *conn) checkStreams(d *deadline) {
	if c.http2 != nil {
		c.http2.Each(func(s *h2.Stream) { c.checkStream(s.Owner.(*stream), d) })
	} else if c.only != nil {
		c.checkStream(c.only, d)
	}
}

// checkStream checks one stream. A connection is checked when the first of its streams must be. Heartbeats may be up to an eighth late, so
// that those of a connection are written together. How late depends on the connection, so that not all send heartbeats in the same tick
// after an event.
func (c *conn) checkStream(s *stream, d *deadline) {
	l := c.loop
	switch {
	case s.flags&blocked != 0:
		if d.passed(s.since + l.stall) {
			l.count.Stalled++
			if s.h2 == nil {
				c.abort(push.ErrStalled)
				return
			}
			s.h2.Reset(http2.ErrCodeCancel)
			c.drop(s, push.ErrStalled)
			l.queueServe(c)
		}
	case s.flags&needsHeartbeats != 0:
		if !s.since.After(l.tick - l.heartbeat) {
			s.flags |= heartbeatDue
			s.since = l.tick
			c.wait(s)
		}
		d.passed(s.since + l.heartbeat + c.spread())
	}
}

// spread returns this connection's extra heartbeat delay.
func (c *conn) spread() tick {
	// Fibonacci hashing of the connection's number: neighbours land far apart.
	return tick(uint64(c.number*2654435769) * uint64(c.loop.heartbeat/8) >> 32)
}

// A deadline finds the earliest of several times.
type deadline struct {
	now  tick
	next tick
	set  bool
}

// passed reports whether t is past, and notes it if not.
func (d *deadline) passed(t tick) bool {
	if !t.After(d.now) {
		return true
	}
	if !d.set || d.next.After(t) {
		d.next, d.set = t, true
	}
	return false
}

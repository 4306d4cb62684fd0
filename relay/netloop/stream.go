package netloop

import (
	"strconv"

	"freshet/relay/h2"
	"freshet/relay/internal/fanout"
	"freshet/relay/push"
)

// A stream is the answer to one request. Its body is an exchange, or a subscriber's that Take has taken over. There may be millions, so it
// is small. Owned by the loop.
type stream struct {
	conn   *conn
	h2     *h2.Stream // nil = HTTP/1.1
	body   push.Body  // nil = the stream is over
	head   []byte     // the header, to be sent first; nil once sent
	next   *stream    // in conn.waiting
	member fanout.Member[*stream]
	since  tick // when it last sent something, or was blocked
	flags  streamFlags
}

type streamFlags uint16

const (
	inWaiting streamFlags = 1 << iota
	blocked               // its window is closed
	gone
	subscriber // taken over by Take
	needsHeartbeats
	heartbeatDue
	headOnly // the answer has no body
	interim  // 100 (Continue) is to be sent
	chunked  // HTTP/1.1 with chunks; else the body ends with the connection
)

// appendHead appends s.head, framed.
func (s *stream) appendHead(out []byte) []byte {
	if s.h2 == nil {
		return append(out, s.head...)
	}
	return s.h2.AppendBlock(out, s.head, s.flags&headOnly != 0)
}

// appendData appends p, framed.
func (s *stream) appendData(out, p []byte, end bool) []byte {
	switch {
	case s.h2 != nil:
		return s.h2.AppendData(out, p, end)
	case s.flags&chunked == 0:
		return append(out, p...)
	}
	if len(p) > 0 {
		out = strconv.AppendUint(out, uint64(len(p)), 16)
		out = append(out, "\r\n"...)
		out = append(out, p...)
		out = append(out, "\r\n"...)
	}
	if end {
		out = append(out, "0\r\n\r\n"...)
	}
	return out
}

// join makes s a subscriber's stream.
func (c *conn) join(s *stream, body push.Body, head []byte, fanouts []push.Fanout) {
	l := c.loop
	body.Start(l.id)
	l.encoded.Lend(body)
	if s.flags&gone != 0 || c.phase >= closing {
		cause := c.cause
		if cause == nil {
			cause = push.ErrGone
		}
		body.Close(cause)
		return
	}
	s.body, s.head = body, head
	c.tuneForRelay(body)
	s.flags |= subscriber
	c.hasSubscribed = true
	s.since = l.tick
	filter := fanout.FilterOf(body)
	for _, f := range fanouts {
		l.fanouts.Follow(s, &c.groups, f.(*streamFanout).Part(l.id), filter)
	}
	l.count.Subscribers++
	if l.heartbeat > 0 && push.NeedsHeartbeats(body, l.engine.Heartbeat) {
		s.flags |= needsHeartbeats
		l.wheel.SetBefore(&c.alarm, l.tick+l.heartbeat+c.spread())
	}
	c.wait(s)
}

// drop ends s without telling the client, and closes its body with the cause.
func (c *conn) drop(s *stream, cause error) {
	if s.flags&gone != 0 {
		return
	}
	l := c.loop
	s.flags |= gone
	c.streams--
	if c.streams == 0 {
		c.since = l.tick
		if c.phase == open && c.http2 != nil {
			l.wheel.SetBefore(&c.alarm, l.tick+ticks(c.idleTimeout()))
		}
	}
	l.fanouts.Unfollow(s)
	if c.mirror != nil {
		c.mirror.forget(s)
	}
	if c.only == s {
		c.only = nil
	}
	if s.flags&subscriber != 0 {
		l.count.Subscribers--
	}
	body := s.body
	s.body, s.head = nil, nil
	if body != nil {
		body.Close(cause)
	}
}

package netloop

import (
	"cmp"
	"container/heap"

	"freshet/relay/clients"
	"freshet/relay/push"
)

// A mirror's connection carries many topics over a path that may be too slow for them. If a busy topic is not to
// hold up a quiet one, the stream that has sent least must go next, and little may wait in the socket behind it.
//
// Hundreds of backlogs, such as fetches of older events, would still leave a live topic next to nothing. So the
// streams whose bodies say IsBacklog together have at most half of a crowded path.

const (
	leastQuantum = 1 << 10
	credit       = 4 << 10 // what a stream can save up, so that a quiet one goes before all that have a backlog
	roundTurns   = 16      // in about so many turns, each busy stream sends once
)

// A mirrorSender schedules the streams of a mirror's connection.
type mirrorSender struct {
	live, backlogs fairQueue
	backlogsStart  int64 // on live's clock: the backlogs' next turn
	fetches        fetchLine

	tcp    tcpSocket  // nil = the socket is none
	turn   int        // bytes
	path   pathSample // the latest
	isFull bool       // it waits for the poller to report room
}

func (m *mirrorSender) hasReady() bool { return len(m.live.ready)+len(m.backlogs.ready) > 0 }
func (m *mirrorSender) canSend() bool  { return m.hasReady() && !m.isFull }

// busiest returns the stream that has sent most, or nil. While backlogs wait, it is one of them.
func (m *mirrorSender) busiest() *stream {
	if len(m.backlogs.ready) > 0 {
		return cmp.Or(m.backlogs.busiest(), m.live.busiest())
	}
	return m.live.busiest()
}

func (m *mirrorSender) forget(s *stream) {
	delete(m.live.finish, s)
	delete(m.backlogs.finish, s)
	m.fetches.remove(s)
}

// nextQueue returns the queue whose first stream sends next.
func (m *mirrorSender) nextQueue() *fairQueue {
	isLiveFirst := len(m.live.ready) > 0 && m.live.ready[0].start < m.backlogsStart
	if isLiveFirst || len(m.backlogs.ready) == 0 {
		return &m.live
	}
	return &m.backlogs
}

// chargeBacklogs follows the turn of a backlog. Together they never get more than they would one by one.
func (m *mirrorSender) chargeBacklogs(bytes int) {
	weight := min(1+len(m.backlogs.ready), max(1, len(m.live.ready)))
	m.live.clock = max(m.live.clock, m.backlogsStart)
	m.backlogsStart = m.live.clock + int64(bytes/weight)
}

// tuneForRelay prepares a connection for the stream of a mirror, and tells the body its congestion control.
func (c *conn) tuneForRelay(body push.Body) {
	b, isToRelay := body.(interface {
		SendsToRelay(congestionControl string)
	})
	if !isToRelay {
		return
	}
	tcp, _ := c.socket.(tcpSocket)
	if tcp != nil {
		if name := tcp.chooseCongestionControl(); name != "" {
			b.SendsToRelay(name)
		}
	}
	mayHaveViewers := c.engine.Proxies.Has(clients.AddrOf(c.remote))
	if c.mirror == nil && c.http2 != nil && !mayHaveViewers {
		c.mirror = &mirrorSender{live: newFairQueue(), backlogs: newFairQueue(), tcp: tcp, turn: turnBytes}
	}
}

// serveMirror is serveMarked and serveWaiting for a mirror's connection.
func (c *conn) serveMirror(out []byte) []byte {
	m := c.mirror
	for g := c.groups.First(); g != nil; g = c.groups.First() {
		for g.Left() > 0 {
			g.Next().Poll()
		}
	}
	c.queueWaiting()
	if !m.canSend() {
		return out
	}
	c.fitToPath()
	if l := c.loop; m.turn < turnBytes && !m.tcp.hasRoom() {
		m.isFull, c.progress = true, l.tick
		l.wheel.SetBefore(&c.alarm, l.tick+l.stall)
		return out
	}
	for m.hasReady() && m.turn-len(out) >= leastQuantum {
		q := m.nextQueue()
		share := max(leastQuantum, roundTurns*m.turn/len(q.ready))
		index, isHeadStart := 0, false
		if q == &m.backlogs {
			index, isHeadStart = m.fetches.takeTurn(q.ready)
		}
		next := heap.Remove(&q.ready, index).(readyStream)
		s, before := next.stream, len(out)
		if q == &m.live && s.isBacklog() { // it has become one while it waited
			m.backlogs.push(s)
			continue
		}
		s.flags &^= inWaiting
		if s.flags&gone != 0 {
			continue
		}
		out = c.pull(s, out, min(quantum, share, m.turn-len(out)))
		switch {
		case s.flags&gone != 0:
		case isHeadStart:
			m.fetches.sent += len(out) - before
		default:
			q.clock = max(q.clock, next.start)
			q.finish[s] = next.start + int64(len(out)-before)
		}
		if q == &m.backlogs {
			m.chargeBacklogs(len(out) - before)
		}
		c.queueWaiting()
	}
	if !m.hasReady() { // what was sent while the path had room counts against nobody
		m.live.clock += credit + turnBytes
		m.backlogs.clock += credit + turnBytes
	}
	return out
}

// queueWaiting moves the waiting streams into the order in which they will send.
func (c *conn) queueWaiting() {
	m := c.mirror
	for c.waiting != nil {
		s := c.popWaiting()
		if !s.isBacklog() {
			m.live.push(s)
			continue
		}
		m.backlogs.push(s)
		if s.head != nil { // only a fetch is a backlog from its beginning
			m.fetches.streams = append(m.fetches.streams, s)
		}
	}
}

func (s *stream) isBacklog() bool {
	b, ok := s.body.(interface{ IsBacklog() bool })
	return ok && b.IsBacklog()
}

// A fairQueue orders streams by start-time fair queueing (Goyal, Vin and Cheng, 1996).
// Its clock counts the bytes that a stream with endless data has sent.
type fairQueue struct {
	clock  int64
	ready  readyStreams      // they have the flag inWaiting
	finish map[*stream]int64 // on the clock, of a stream's last turn
	queued uint64            // streams so far
}

func newFairQueue() fairQueue { return fairQueue{finish: map[*stream]int64{}} }

func (q *fairQueue) push(s *stream) {
	q.queued++
	heap.Push(&q.ready, readyStream{s, max(q.clock-credit, q.finish[s]), q.queued})
}

func (q *fairQueue) busiest() (busiest *stream) {
	for s, finish := range q.finish {
		if s.flags&subscriber != 0 && (busiest == nil || finish > q.finish[busiest]) {
			busiest = s
		}
	}
	return busiest
}

type readyStream struct {
	stream *stream
	start  int64  // on its queue's clock
	order  uint64 // breaks ties
}

// readyStreams is a heap, whose first stream sends next.
type readyStreams []readyStream

func (h readyStreams) Len() int      { return len(h) }
func (h readyStreams) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *readyStreams) Push(s any)   { *h = append(*h, s.(readyStream)) }

func (h readyStreams) Less(i, j int) bool {
	if h[i].start != h[j].start {
		return h[i].start < h[j].start
	}
	return h[i].order < h[j].order
}

func (h *readyStreams) Pop() any {
	last := len(*h) - 1
	s := (*h)[last]
	(*h)[last] = readyStream{}
	*h = (*h)[:last]
	return s
}

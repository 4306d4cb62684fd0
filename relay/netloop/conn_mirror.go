package netloop

import (
	"container/heap"

	"freshet/relay/clients"
	"freshet/relay/push"
)

// A mirror's connection carries many topics over a path that may be too slow for them. If a busy topic is not to
// hold up a quiet one, the stream that has sent least must go next, and little may wait in the socket behind it.

const (
	leastQuantum = 1 << 10
	credit       = 4 << 10 // what a stream can save up, so that a quiet one goes before all that have a backlog
	roundTurns   = 16      // in about so many turns, each busy stream sends once
)

// A mirrorSender schedules the streams of a mirror's connection by start-time fair queueing (Goyal, Vin and Cheng, 1996).
// Its clock counts the bytes that a stream with an endless backlog has sent.
type mirrorSender struct {
	clock  int64
	ready  readyStreams      // they have the flag inWaiting
	finish map[*stream]int64 // on the clock, of a stream's last turn
	queued uint64            // streams so far

	tcp    tcpSocket  // nil = the socket is none
	turn   int        // bytes
	path   pathSample // the latest
	isFull bool       // it waits for the poller to report room
}

func (m *mirrorSender) canSend() bool { return len(m.ready) > 0 && !m.isFull }

// busiest returns the stream that has sent most, or nil.
func (m *mirrorSender) busiest() (busiest *stream) {
	for s, finish := range m.finish {
		if s.flags&subscriber != 0 && (busiest == nil || finish > m.finish[busiest]) {
			busiest = s
		}
	}
	return busiest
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
		c.mirror = &mirrorSender{finish: map[*stream]int64{}, tcp: tcp, turn: turnBytes}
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
	if m.isFull || len(m.ready) == 0 {
		return out
	}
	c.fitToPath()
	if l := c.loop; m.turn < turnBytes && !m.tcp.hasRoom() {
		m.isFull, c.progress = true, l.tick
		l.wheel.SetBefore(&c.alarm, l.tick+l.stall)
		return out
	}
	for len(m.ready) > 0 && m.turn-len(out) >= leastQuantum {
		share := max(leastQuantum, roundTurns*m.turn/len(m.ready))
		next := heap.Pop(&m.ready).(readyStream)
		s, before := next.stream, len(out)
		s.flags &^= inWaiting
		if s.flags&gone != 0 {
			continue
		}
		m.clock = max(m.clock, next.start)
		out = c.pull(s, out, min(quantum, share, m.turn-len(out)))
		if s.flags&gone == 0 {
			m.finish[s] = next.start + int64(len(out)-before)
		}
		c.queueWaiting()
	}
	if len(m.ready) == 0 { // what was sent while the path had room counts against nobody
		m.clock += credit + turnBytes
	}
	return out
}

// queueWaiting moves the waiting streams into the order in which they will send.
func (c *conn) queueWaiting() {
	m := c.mirror
	for c.waiting != nil {
		s := c.popWaiting()
		m.queued++
		heap.Push(&m.ready, readyStream{s, max(m.clock-credit, m.finish[s]), m.queued})
	}
}

type readyStream struct {
	stream *stream
	start  int64  // on the sender's clock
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

package h3

import (
	"runtime"
	"slices"
	"time"

	"github.com/quic-go/quic-go"
)

// A client is silent if it does not acknowledge data: a phone in a tunnel, or one that was switched off. Until it is heard of again its
// streams are not asked for events, which would cost as much as those of other clients. Their bodies stay where they are. After Server.Idle
// quic-go closes the connection.
//
// A client that only listens does not say that it is back, and quic-go probes less and less often. So one of its streams sends a heartbeat
// every probeEvery. All silent clients get theirs at the same time, because waking quic-go for many at once takes far less CPU than one by
// one. For the same reason rarer heartbeats would cost more, not less: each of them puts off the next probe of quic-go.
const (
	silentAfter = 500 * time.Millisecond // or four round trips, if that is longer
	lookEvery   = 250 * time.Millisecond // how often a loop looks whether silent clients were heard of
	probeEvery  = 2 * time.Second        // how often it sends heartbeats to them
)

// silence is what a loop knows about a client's silence.
type silence struct {
	packets uint64        // received from the client until the loop last looked
	since   time.Duration // when data was first sent after that, on the loop's clock; 0 = none was
}

// sent notes that data was given to quic-go.
func (q *silence) sent(now time.Duration) {
	if q.since == 0 {
		q.since = now
	}
}

// isSilent reports whether the streams of c should not be asked for events now.
func (c *conn) isSilent(stats *quic.ConnectionStats) bool {
	q := &c.silence
	if stats.PacketsReceived != q.packets {
		*q = silence{packets: stats.PacketsReceived}
	}
	return q.since > 0 && c.loop.elapsed-q.since >= max(silentAfter, 4*stats.SmoothedRTT) &&
		c.quic.Context().Err() == nil && !c.server.places.isDraining() // a drain does not wait for silent clients
}

// setAside keeps c, whose client is silent, until that is heard of again.
func (l *loop) setAside(c *conn) {
	if len(l.silent) == 0 {
		l.look, l.probe = l.elapsed+lookEvery, l.elapsed+probeEvery
	}
	l.silent = append(l.silent, c)
	l.server.stats.silent.Add(1)
}

// lookAtSilent serves the connections whose clients were heard of, and probes the others when it is time.
func (l *loop) lookAtSilent() {
	l.look = l.elapsed + lookEvery
	probe := l.probe <= l.elapsed
	if probe {
		l.probe = l.elapsed + probeEvery
	}
	probed := 0
	l.silent = slices.DeleteFunc(l.silent, func(c *conn) bool {
		stats := c.quic.ConnectionStats()
		if !c.isSilent(&stats) {
			l.server.stats.silent.Add(-1)
			l.queue(c)
			return true
		}
		if probe {
			c.sendProbe()
			if probed++; probed%burst == 0 {
				runtime.Gosched()
			}
		}
		return false
	})
}

// sendProbe has one of the streams that are due send a heartbeat. If none has one to send, since a compressed stream has none before its next
// event, one sends a packet of what it has.
func (c *conn) sendProbe() {
	for _, send := range [...]func(*stream) bool{(*stream).sendHeartbeat, (*stream).sendPacket} {
		for s := c.marked; s != nil; s = s.next {
			if s.flags&(detached|gone) == 0 && send(s) {
				return
			}
		}
	}
}

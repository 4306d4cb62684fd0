package admission

import (
	"cmp"
	"net/netip"
	"time"
)

// How long a connection keeps its place, however many others want one.
const (
	silentGrace    = time.Second
	handshakeGrace = 5 * time.Second
)

// surplusSilence replaces Config.Silence for an address with many silent connections. It is more than
// silentGrace, because there may be many people with slow networks behind one address.
const surplusSilence = 3 * time.Second

// TryArrive is Arrive for a connection that takes a handshake's memory in every stage. It reports
// whether there was room, or somebody to evict.
func (q *Queue) TryArrive(t *Ticket, address netip.Prefix, now time.Duration) bool {
	var evicted *Ticket
	switch c := q.clients[address]; {
	case c != nil && q.hasShare(c, c.tickets, q.limits.quotaBase()):
		evicted = cmp.Or(oldest(&c.silent, silentGrace, now), oldest(&c.shaking, handshakeGrace, now))
	case q.Counts().All >= q.limits.Handshakes:
		evicted = cmp.Or(q.overdueSilent(now), q.overdueHandshake(now), oldest(&q.waiting, shortWait, now))
	default:
		q.Arrive(t, address, now)
		return true
	}
	if evicted == nil {
		return false
	}
	q.dismiss(evicted, Evicted)
	q.Arrive(t, address, now)
	return true
}

// GiveWay dismisses a connection for a newcomer at the limit on connections, and reports whether
// there was one: an overdue silent one, or else the oldest waiter, or else an overdue handshake.
func (q *Queue) GiveWay(now time.Duration) bool {
	t := cmp.Or(q.overdueSilent(now), q.waiting.first(), q.overdueHandshake(now))
	if t == nil {
		return false
	}
	isAboutToStart := t.client.rank > Unknown && now-t.since < shortWait
	if isAboutToStart {
		return false
	}
	q.dismiss(t, Displaced)
	return true
}

// Drain dismisses waiters from now on, unless their wait is short: a client that is served at once
// is told when to come back.
func (q *Queue) Drain() { q.draining = true }

// Close dismisses all connections.
func (q *Queue) Close(now time.Duration) {
	for _, l := range []*list[Ticket]{&q.silent, &q.surplus, &q.waiting, &q.shaking} {
		q.dismissOlder(l, 0, now, Drained)
	}
}

// expire applies the timeouts. The engines time the handshakes themselves.
func (q *Queue) expire(now time.Duration) {
	q.dismissOlder(&q.silent, q.config.Silence, now, SilentTooLong)
	q.dismissOlder(&q.surplus, min(q.config.Silence, surplusSilence), now, SilentTooLong)
	q.dismissOlder(&q.waiting, q.config.Wait, now, WaitedTooLong)
	if q.draining {
		q.dismissOlder(&q.waiting, shortWait, now, Drained)
	}
}

// evictSilent dismisses overdue silent connections while the limit is exceeded.
func (q *Queue) evictSilent(now time.Duration) {
	for q.Counts().Handshakes > q.limits.Handshakes && oldest(&q.silent, silentGrace, now) != nil {
		q.dismiss(q.silent.first(), Evicted)
	}
}

// evictAtQuota ends an overdue handshake of each address whose quota keeps its waiters back.
func (q *Queue) evictAtQuota(now time.Duration) {
	if q.isFull() && q.order.hasWaiters() {
		return // other addresses get those places
	}
	for c := range q.atQuota.all {
		if t := oldest(&c.shaking, handshakeGrace, now); t != nil && c.line.len > 0 {
			q.dismiss(t, Evicted)
		}
	}
}

func (q *Queue) overdueSilent(now time.Duration) *Ticket {
	return cmp.Or(oldest(&q.surplus, silentGrace, now), oldest(&q.silent, silentGrace, now))
}

// overdueHandshake returns a handshake that has had its time, or nil. Addresses at their quota come first.
func (q *Queue) overdueHandshake(now time.Duration) *Ticket {
	for c := range q.atQuota.all {
		if t := oldest(&c.shaking, handshakeGrace, now); t != nil {
			return t
		}
	}
	return oldest(&q.shaking, handshakeGrace, now)
}

func (q *Queue) dismissOlder(l *list[Ticket], age, now time.Duration, why Verdict) {
	for oldest(l, age, now) != nil {
		q.dismiss(l.first(), why)
	}
}

func (q *Queue) dismiss(t *Ticket, why Verdict) {
	q.Leave(t)
	q.decisions = append(q.decisions, Decision{t.Conn, why})
}

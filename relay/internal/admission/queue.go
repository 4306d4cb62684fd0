package admission

import (
	"cmp"
	"net/netip"
	"time"
)

// Config has the settings of a Queue that never change.
type Config struct {
	Silence time.Duration // for a complete ClientHello
	Wait    time.Duration // from there to the key exchange
	Known   *Known        // nil = all addresses are unknown

	// SeesDepartures says that the caller reports who gives up, with Abandon and Finish. Only then
	// is it safe to serve a line oldest first for more than a second.
	SeesDepartures bool
}

// Limits are the settings that a reload can change.
type Limits struct {
	Handshakes   int
	AddressShare float64 // the part of QuotaBase that one address may have, above 0 and up to 1
	QuotaBase    int     // 0 = Handshakes
}

func (l Limits) quotaBase() int { return cmp.Or(l.QuotaBase, l.Handshakes) }

// A Queue holds an engine's connections until their handshakes end. Times are durations on any
// monotonic clock.
type Queue struct {
	config   Config
	limits   Limits
	draining bool

	silent  list[Ticket]
	surplus list[Ticket] // silent, of an address that is crowded or at its quota; they push out nobody else
	waiting list[Ticket]
	shaking list[Ticket]

	clients map[netip.Prefix]*client
	atQuota list[client]

	order     order
	patience  patience
	budget    budget
	decisions []Decision
}

// New returns an empty Queue.
func New(config Config, limits Limits) *Queue {
	return &Queue{config: config, limits: limits, clients: make(map[netip.Prefix]*client), budget: newBudget()}
}

// Limits returns the current limits.
func (q *Queue) Limits() Limits { return q.limits }

// SetLimits changes the limits. Handshakes in progress go on.
func (q *Queue) SetLimits(limits Limits) {
	q.limits = limits
	for _, c := range q.clients {
		q.regroup(c)
	}
}

// Arrive adds a silent connection. The zero address is a proxy's, or unverified.
func (q *Queue) Arrive(t *Ticket, address netip.Prefix, now time.Duration) {
	t.inStage.value, t.inLine.value = t, t
	t.stage, t.since = Silent, now
	q.attach(t, address)
	c := t.client
	if q.hasShare(c, c.silent.len, crowdedBase) || q.hasShare(c, c.silent.len+c.shaking.len, q.limits.quotaBase()) {
		q.surplus.pushBack(&t.inStage)
	} else {
		q.silent.pushBack(&t.inStage)
	}
	c.silent.pushBack(&t.inLine)
	q.evictSilent(now)
}

// Identify has a proxy's silent connection arrive anew, for the client that the proxy has named.
func (q *Queue) Identify(t *Ticket, address netip.Prefix, now time.Duration) {
	if t.stage == Silent {
		q.Leave(t)
		q.Arrive(t, address, now)
	}
}

// Hello makes a silent connection a waiter.
func (q *Queue) Hello(t *Ticket, now time.Duration) {
	if t.stage != Silent {
		return
	}
	t.stage, t.since = Waiting, now
	q.waiting.pushBack(&t.inStage)
	q.joinLine(t)
}

// Abandon is Leave for a client that has closed its side. It leaves a handshake in progress alone,
// which may have all that it needs.
func (q *Queue) Abandon(t *Ticket, now time.Duration) Stage {
	if t.stage == Shaking {
		return Shaking
	}
	return q.Finish(t, false, now)
}

// Finish is Leave at the end of a handshake. One that fails counts as given up: a client that is
// started just before its timeout leaves during the handshake, and not from the line.
func (q *Queue) Finish(t *Ticket, isServed bool, now time.Duration) Stage {
	if t.hasWaitedLong(now) {
		q.patience.learn(isServed, now)
	}
	return q.Leave(t)
}

// Leave removes a connection, and returns the stage that it was in.
func (q *Queue) Leave(t *Ticket) Stage {
	was := t.stage
	if was != Outside {
		t.stage = Outside
		t.inStage.unlink()
		q.detach(t)
	}
	return was
}

// Tick is how often Advance must be called while the queue is not empty.
const Tick = 50 * time.Millisecond

// Advance dismisses those whose time is over, and starts one round of key exchanges for so many
// cores. It returns how many it has started.
func (q *Queue) Advance(now time.Duration, cores float64) (started int) {
	q.expire(now)
	for round := q.budget.round(now, cores); started < round && q.Ready(now); started++ {
		t := q.takeTurn(now)
		if t == nil {
			break
		}
		if q.isFull() {
			q.dismiss(q.overdueHandshake(now), Evicted)
		}
		q.start(t, now)
	}
	q.evictSilent(now)
	q.evictAtQuota(now)
	return started
}

// Ready reports whether somebody waits for nothing but CPU.
func (q *Queue) Ready(now time.Duration) bool {
	hasRoom := !q.isFull() || oldest(&q.shaking, handshakeGrace, now) != nil
	return hasRoom && q.order.hasWaiters()
}

func (q *Queue) isFull() bool { return q.shaking.len >= q.limits.Handshakes }

func (q *Queue) start(t *Ticket, now time.Duration) {
	t.startedLate = t.hasWaitedLong(now)
	t.stage, t.since = Shaking, now
	q.shaking.pushBack(&t.inStage)
	t.client.shaking.pushBack(&t.inLine)
	q.regroup(t.client)
	q.budget.spend()
	q.decisions = append(q.decisions, Decision{t.Conn, Started})
}

// Computed reports how long a key exchange has taken.
func (q *Queue) Computed(took time.Duration) { q.budget.learn(took) }

// TakeDecisions returns the decisions since its last call, in order.
func (q *Queue) TakeDecisions() []Decision {
	decisions := q.decisions
	q.decisions = nil
	return decisions
}

// Counts are the connections in a Queue.
type Counts struct {
	Handshakes int // those that count towards Limits.Handshakes: shaking, or silent within a quota
	Waiting    int
	All        int
}

// Counts returns the current counts.
func (q *Queue) Counts() Counts {
	handshakes := q.silent.len + q.shaking.len
	return Counts{Handshakes: handshakes, Waiting: q.waiting.len, All: handshakes + q.surplus.len + q.waiting.len}
}

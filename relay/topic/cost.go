package topic

import (
	"net/netip"
	"time"

	"freshet/relay/clients"
)

// A request may cost what its response is worth, plus a constant. The rest is charged to its
// client's clients.Meter, which allows a burst of one second. These can cost more:
//
//   - a prefix that matches thousands of keys, few of them in the requested range, or any filter on a
//     feed's snapshot;
//   - a filter of hundreds of keys, and each change of a WebSocket's keys;
//   - a pace with a long replay that conflates to little;
//   - the first reader of a topic with deltas, for each pace;
//   - a stream for which the initial state is compressed;
//   - a resume of several topics whose event is no longer in the log;
//   - a large JSON response that is not sent, as for a 304 or a HEAD.
//
// A client in debt gets a compressed state only if one is at hand. Its new costly requests wait, up to
// 5 s or for a public segment 100 ms, and are then refused.
//
// Costs are estimated from counted steps, not measured: a clock would charge a client for the time
// in which the relay was descheduled, and so throttle most when it helps least.
const (
	costOfStep      = 40 * time.Nanosecond  // see ringbuf.KeyFilter.TakeSteps
	costOfEvent     = 100 * time.Nanosecond // to look at an event of the log
	costOfFilterKey = 200 * time.Nanosecond // to parse a key, or to index it for one topic
	costOfPageByte  = 5 * time.Nanosecond   // to encode and hash it

	costOfCompressedByte = 16 * time.Nanosecond // of a snapshot's text

	worthOfByte = 20 * time.Nanosecond
	freeCost    = 80 * time.Microsecond // for each request, and each batch of a stream
)

// A payer is the client to which work is charged.
type payer struct {
	meter  *clients.Meter // nil = nothing is charged
	client netip.Addr
}

// pay charges what a response of so many bytes does not cover, and reports whether there was any.
func (p *payer) pay(cost time.Duration, bytes int) bool {
	excess := cost - freeCost - time.Duration(bytes)*worthOfByte
	p.meter.Charge(p.client, excess)
	return excess > 0
}

// takeCost returns the cost of the selector's work since the last call.
func (s *selector) takeCost() time.Duration {
	cost := time.Duration(s.visited) * costOfEvent
	if s.visited = 0; s.filter != nil {
		cost += time.Duration(s.filter.TakeSteps()) * costOfStep
	}
	return cost
}

// MayCostExtra reports whether the request can cost more than a stream's response is worth. Such a
// request must not proceed while its client is in debt.
func (req *Request) MayCostExtra() bool {
	for i := range req.Parts {
		if req.Parts[i].From.digest.withoutBoundary() != 0 {
			return true
		}
	}
	return req.Keys != nil || req.Limits != nil || req.Every > 0 || req.Deltas != nil
}

// ChargeUnsent charges the client for a page of so many bytes that it does not get.
func (sub *Subscription) ChargeUnsent(bytes int) {
	sub.payer.pay(time.Duration(bytes)*costOfPageByte, 0)
}

// Delay returns how long a call of SetKeys must wait because the client is in debt; 0 = not at all.
func (s *Stream) Delay() time.Duration { return s.payer.meter.Delay(s.payer.client) }

// throttles reports whether the reader must wait because its client is in debt. If so it is woken
// later. Its login and a departure end it all the same.
func (m *merge) throttles(r *reader) bool {
	delay := m.payer.meter.Delay(m.payer.client)
	if delay == 0 || r.sub.isDeparting() && !r.sub.topic.ended.Load() {
		return false
	}
	if r.sub.loginIsDue() {
		r.checkLogin()
	}
	r.sub.topic.audience.wakeAfter(delay)
	return r.ending == notEnding
}

// wakeAfter wakes all subscribers after a delay, unless such a wake-up is pending. As between the
// rounds of logins, the delay grows with the audience.
func (a *audience) wakeAfter(delay time.Duration) {
	if a.wakePending.CompareAndSwap(false, true) {
		time.AfterFunc(max(delay, time.Duration(a.size())*pausePerStream), func() {
			a.wakePending.Store(false)
			a.wake()
		})
	}
}

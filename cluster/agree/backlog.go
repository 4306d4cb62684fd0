package agree

import "time"

// A request that is repeated voids the answer to the one before. So a timeout below the time that an
// answer takes stops all progress, and timeouts grow with the links' round trips. Those are long for
// two reasons:
//
//   - Distance. An owner answers a publish after asking its standby, and either may be behind a detour.
//   - Backlog. Each topic has its own timeouts, and all topics share the links. When thousands need an
//     owner at once, as after a restart of the whole cluster, repetitions would fill the queues faster
//     than they drain.
//
// A link detects a dead relay sooner than these timeouts.

const (
	maxDistance = 600 * time.Millisecond // a longer round trip shows a backlog, not distance
	maxBacklog  = 30 * time.Second       // bounds the wait for a request that was dropped
)

// SetRoundTrip sets a function that returns the last measured round-trip time to a relay, including the
// time in the link's queues. A relay that is distant or backed up gets longer to answer.
func (r *Relay) SetRoundTrip(f func(peer string) time.Duration) { r.roundTrip = f }

// roundTripTo returns the round-trip time to a relay. A measurement counts up to limit.
func (r *Relay) roundTripTo(name string, limit time.Duration) time.Duration {
	if r.roundTrip == nil {
		return 0
	}
	if p := r.peers[name]; p != nil && p.via != "" {
		return min(r.roundTrip(p.via), limit) + maxDistance // a detour's second link is not measured here
	}
	return min(r.roundTrip(name), limit)
}

// distance returns the round-trip time to a relay, without a backlog.
func (r *Relay) distance(name string) time.Duration { return r.roundTripTo(name, maxDistance) }

// answerTrips is how many round trips an answer may take: its own, and two in which an owner enlists a standby.
const answerTrips = 3

// isOverdue reports whether it is time to repeat a request that only this peer can answer.
func (r *Relay) isOverdue(peer string, sent instant) bool {
	waited := r.now.Sub(sent)
	if waited < r.cfg.Silence {
		return false
	}
	distance := r.distance(peer)
	backlog := r.roundTripTo(peer, maxBacklog) - distance
	return waited >= r.cfg.Silence+answerTrips*distance+2*backlog
}

// isWorthReplacing reports whether it is time to ask another relay instead of a peer that has not answered.
func (r *Relay) isWorthReplacing(peer string, sent instant) bool {
	waited := r.now.Sub(sent)
	return waited >= r.cfg.Silence && waited >= r.answerTimeout()+r.distance(peer)
}

// awaitAnswer has a topic reconciled at the deadlines of isWorthReplacing and isOverdue. With a backlog it polls.
func (r *Relay) awaitAnswer(t *topic, peer string, sent instant) {
	earliest := sent.Add(r.cfg.Silence)
	if earliest.After(r.now) {
		r.at(t, earliest)
		return
	}
	for _, trips := range []time.Duration{1, answerTrips} {
		if due := earliest.Add(trips * r.distance(peer)); due.After(r.now) {
			r.at(t, due)
			return
		}
	}
	r.in(t, r.cfg.Silence) // the links may have drained by then
}

// answerTimeout returns how long to wait, apart from distance, before asking another relay. One prompt
// link keeps that at Config.Silence, since that relay may do better. An edge is no such alternative.
func (r *Relay) answerTimeout() time.Duration {
	if r.roundTrip == nil {
		return r.cfg.Silence
	}
	var least time.Duration
	for _, m := range r.members(false) {
		if m.Name == r.cfg.Name || m.Role == Edge {
			continue
		}
		backlog := r.roundTrip(m.Name) - maxDistance
		if backlog <= 0 {
			return r.cfg.Silence
		}
		if least == 0 || backlog < least {
			least = backlog
		}
	}
	return r.cfg.Silence + 2*min(least, maxBacklog) // the queues have grown since the measurement
}

package mirror

import (
	"context"
	"encoding/json"
	"sync/atomic"
	"time"

	"freshet/origin/sse"
	"freshet/relay/internal/replication"
	"freshet/ringbuf"
)

// A position in the replica's log is resolved here. Other ids are of events that are still on their
// way, of a lost branch, or an origin's, which can stand for several places after a partition. The
// upstream is asked about those. If it cannot be asked, the replica's log decides, with a gap if
// the id is not newer than the last merge.

const (
	lagAllowance  = 250 * time.Millisecond // for an event to arrive, before the upstream is asked
	mergeTimeout  = 5 * time.Second        // for the cluster to merge a lost branch
	verifyTimeout = 2 * time.Second        // for an origin's id that the replica has
	resumeTimeout = 10 * time.Second       // for any other id
	routeLifetime = 2 * time.Second        // of an answer, for more subscribers with that id

	maxQueries   = 256     // in flight
	maxResolving = 4096    // distinct ids
	maxWaiting   = 100_000 // subscribers
)

type resumeLimits struct {
	queries            chan struct{} // a semaphore
	resolving, waiting atomic.Int32
}

// resumes are the ids that a replica resolves.
type resumes struct {
	mergedUpTo uint64 // see replication.Status

	waiters map[string][]func(ringbuf.Route)
	recent  struct {
		id    string
		route replication.Route
		at    time.Time
	}
}

// Resume implements topic.Logs.
func (m *Mirror) Resume(log, id string, use func(ringbuf.Route)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.replicas[sse.TopicOfLog(log)]
	if r == nil {
		use(ringbuf.Route{Found: ringbuf.Unknown})
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	route, final := r.route(id, nil)
	first := r.waiters[id] == nil
	if final || m.waiting.Load() >= maxWaiting || first && m.resolving.Load() >= maxResolving {
		use(route)
		return
	}
	if r.waiters == nil {
		r.waiters = map[string][]func(ringbuf.Route){}
	}
	r.waiters[id] = append(r.waiters[id], use)
	if m.waiting.Add(1); first {
		m.resolving.Add(1)
		m.background.Go(func() { r.resolve(id, route.Found == ringbuf.Known) })
	}
}

// route returns the best route for an id, and whether waiting cannot improve it. answer is the
// upstream's; nil = none. The replica is locked.
func (r *replica) route(id string, answer *replication.Route) (route ringbuf.Route, final bool) {
	route.Found = ringbuf.Unknown
	if r.ring == nil || r.ctx.Err() != nil {
		return route, true
	}
	if p, err := ringbuf.ParsePosition(id); err == nil && contains(r.ring, p) {
		return routeAfter(r.ring, p.Seq), true
	}
	at, known := r.ring.Locate(id)
	if known {
		route = routeAfter(r.ring, at.Seq())
		route.Vanished = r.mergedUpTo > 0 && at.Seq() <= r.mergedUpTo
	}
	if answer == nil && r.recent.id == id && time.Since(r.recent.at) < routeLifetime {
		answer = &r.recent.route
	}
	switch {
	case answer == nil:
		return route, r.upstream == nil && (known && r.mirror.link.Load().err != nil || time.Since(r.since) > outageNotice)
	case answer.Found == ringbuf.Unknown:
		return route, true
	case contains(r.ring, answer.Head):
		return answer.Route, true
	}
	return route, false
}

// resolve answers the subscribers that wait with an id. known says that the replica has the event.
func (r *replica) resolve(id string, known bool) {
	m := r.mirror
	delay, timeout := lagAllowance, resumeTimeout
	if known {
		delay, timeout = 0, verifyTimeout
	}
	ctx, cancel := context.WithTimeout(r.ctx, timeout)
	defer cancel()
	var answer *replication.Route
	for ask := time.After(delay); ; {
		r.mu.Lock()
		if route, final := r.route(id, answer); final || ctx.Err() != nil {
			for _, use := range r.waiters[id] {
				use(route)
			}
			if answer != nil && answer.Found == ringbuf.Known {
				r.recent.id, r.recent.route, r.recent.at = id, *answer, time.Now()
			}
			m.waiting.Add(-int32(len(r.waiters[id])))
			m.resolving.Add(-1)
			delete(r.waiters, id)
			r.mu.Unlock()
			return
		}
		from, grew := r.upstream, r.grew.next()
		r.mu.Unlock()
		select {
		case <-grew:
		case <-ctx.Done():
		case <-ask:
			if answer = r.askForSubscriber(ctx, from, id); answer == nil {
				ask = time.After(lagAllowance)
			}
		}
	}
}

// askForSubscriber is askRoute within maxQueries; nil = it failed.
func (r *replica) askForSubscriber(ctx context.Context, from *upstream, id string) *replication.Route {
	if from == nil {
		return nil
	}
	select {
	case r.mirror.queries <- struct{}{}:
		defer func() { <-r.mirror.queries }()
	default:
		return nil
	}
	route, err := r.askRoute(ctx, from, id)
	if err != nil {
		return nil
	}
	return &route
}

// askRoute asks an upstream where an id leads. A mirror cannot revise a route, so it waits until
// all that the subscriber has seen is merged. If that takes too long, the subscriber gets a gap.
func (r *replica) askRoute(ctx context.Context, from *upstream, id string) (replication.Route, error) {
	for began := time.Now(); ; sleep(ctx, lagAllowance) {
		r.mirror.metrics.queries.Inc()
		answer, err := from.queryRoute(ctx, request{topic: r.name, token: r.mirror.tokenFor(r.name), lastID: id, route: true})
		if err != nil || !answer.Missing {
			return answer, err
		}
		if deadline, _ := ctx.Deadline(); time.Since(began) > mergeTimeout || time.Until(deadline) < time.Second {
			answer.Route = ringbuf.Route{After: answer.After, Vanished: true}
			return answer, nil
		}
	}
}

func (u *upstream) queryRoute(ctx context.Context, req request) (route replication.Route, err error) {
	s, err := u.open(ctx, req)
	if err != nil {
		return route, err
	}
	defer s.close()
	kind, payload, err := s.next()
	if err != nil {
		return route, err
	}
	_, _, _ = s.next() // the end of the response, so that closing it resets no stream
	if err = json.Unmarshal(payload, &route); kind != replication.KindRoute || route.After > route.Head.Seq {
		err = errOutOfOrder
	}
	return route, err
}

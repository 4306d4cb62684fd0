package relay

import (
	"cmp"
	"net/http"

	"freshet/relay/clients"
	"freshet/relay/internal/cachecontrol"
	"freshet/relay/internal/move"
	"freshet/relay/internal/replication"
	"freshet/relay/push"
	"freshet/relay/topic"
)

// subscribe responds to a GET or HEAD of topics:
//
//	parse ─▶ arrival: access, limits, topic.Subscription ─▶ stream | page | refusal
func (r *Relay) subscribe(e push.Engine, w http.ResponseWriter, req *http.Request) {
	a := &arrival{relay: r, engine: e, w: w, request: req}
	query, problem := requestQuery(req)
	if problem = cmp.Or(a.checkUpgrade(), problem); problem == nil {
		a.wanted, a.format, problem = r.parseSubscription(a.request, query)
	}
	if problem != nil {
		a.refuse(rejected(problem))
		return
	}
	if length := query.Get("segment"); length != "" && !isSegmentLength(length) {
		r.uncached.unknownLength(a.wanted.Parts[0].Topic, length)
	}
	if client := clients.ParseAddr(req.RemoteAddr); !a.isFromCache(client) {
		a.wanted.Client = client
	}
	a.wanted.Filters, a.wanted.LargeFilters = r.admission.filters, r.admission.largeFilters
	if !isOperator(req) {
		a.wanted.Meter = r.admission.meter
	}
	switch problem := r.unavailable(); {
	case problem != nil && r.draining() && a.wanted.Move != move.Never:
		a.abort(problem)
	case problem != nil:
		a.refuse(deferred(problem))
	case a.wanted.Parts[0].Topic == audienceTopic:
		if refusal := r.watch(a, query); refusal != nil {
			a.refuse(refusal)
		}
	case a.wanted.Parts[0].Topic == replication.ControlTopic:
		a.beginControl(r.access.Credentials(a.request, query))
	default:
		if a.isSSE() {
			a.cookieHeaders() // now: a request that waits loses its URL and headers
		}
		a.arrive(r.access.Credentials(a.request, query))
	}
}

// isSSE reports whether the request asks for a stream of Server-Sent Events.
func (a *arrival) isSSE() bool {
	return a.upgrade == nil && a.format.page == nil && !a.wanted.Mirror
}

// unavailable returns why nobody may subscribe now; nil = they may.
func (r *Relay) unavailable() *Problem {
	if r.draining() {
		return newProblem(http.StatusServiceUnavailable, "this relay is stopping")
	}
	if err := r.config.Ready(); err != nil {
		return newProblem(http.StatusServiceUnavailable, "this relay is not ready: %v", err)
	}
	return nil
}

// beginStream hands the subscription of an arrival to its engine.
func (a *arrival) beginStream() *refusal {
	if a.format.route {
		a.sendRoute()
		return nil
	}
	parts, sub := a.wanted.Parts, a.subscription
	operator, _ := a.request.Context().Value(operatorKey{}).(topic.Login)
	for i := range parts {
		if parts[i].Pending == nil {
			continue
		}
		parts[i].Login = cmp.Or(operator, topic.Public)
		if grant := a.verdicts[i].Load().Grant; grant != nil {
			held := grant.Hold()
			if held == nil {
				return deferred(a.relay.tooManyLogins())
			}
			parts[i].Login = held
		}
	}
	var stream push.Body
	if u := a.upgrade; u != nil {
		stream = u.accept(a.w.Header(), sub.Stream(a.holder, a.socketEncoder()))
	} else if a.wanted.Mirror {
		stream = a.replicate()
	} else {
		a.format.Gzip = a.format.Gzip && sub.CanCompleteGzip()
		stream = sub.SSE(a.holder, a.format.SSEOptions)
		a.format.streamHeaders(a.w.Header())
		a.segmentHeaders(sub.SegmentLifetime())
	}
	a.subscription, a.counted = nil, 0 // the stream gives them back
	if sub.IsPartial() && parts[0].From.Quiet {
		markPartial(a.w.Header())
		if a.upgrade != nil {
			a.upgrade.session.MarkPartial()
		}
	}
	a.countJoin(sub)
	a.take(stream, sub.Fanouts(a.engine)...)
	return nil
}

// take lets the engine send the response.
func (a *arrival) take(body push.Body, fanouts ...push.Fanout) {
	events, _ := body.(backlogReporter)
	body, a.taken = recordOf(a.w).stream(body), true
	if a.wanted.Mirror {
		fetchesOlder := a.request.Header.Get(replication.OlderHeader) == "1"
		body = &mirrorBody{push.Wrapper{Body: body}, a.relay, events, fetchesOlder}
	}
	if err := a.engine.Take(a.w, a.request, body, fanouts...); err != nil {
		body.Close(err)
	}
}

func (a *arrival) countJoin(sub *topic.Subscription) {
	how := joinedLive
	switch {
	case sub.HasGap():
		how = joinedGap
	case a.wanted.Parts[0].From != topic.Start{}:
		how = joinedReplay
	}
	a.relay.metrics.joined(how)
}

// streamHeaders sets the headers of a stream. Caches must not keep it, and proxies must not change it or wait for more of it.
func (f *format) streamHeaders(h http.Header) {
	values := []string{streamType(f.charset), "no"} // one allocation
	h["Content-Type"], h["X-Accel-Buffering"] = values[:1:1], values[1:]
	cachecontrol.ForbidStream(h)
	addVary(h, "Accept-Encoding")
	expose(h, "Age, Date") // they tell a client how long the response has waited in a cache
	if f.Gzip {
		h.Set("Content-Encoding", "gzip")
	}
}

// markPartial says that the response has a state that has lost keys.
func markPartial(h http.Header) {
	h.Set("Freshet-Partial", "true")
	expose(h, "Freshet-Partial")
}

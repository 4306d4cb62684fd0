package agree

import (
	"slices"
	"time"

	"freshet/ringbuf"
)

// resume is a subscriber that came with an id, and waits to learn where it goes on.
type resume struct {
	ticket     uint64
	id         string
	until      instant // it is answered by then at the latest
	whole      instant // since when the log here is complete; zero: it is not
	asked      bool
	retry      instant
	mark       uint64 // at the owner: once the standby acknowledges this, this relay certainly still owns the topic
	epoch      uint64 // in which mark counts
	ownerRoute *Route // the owner's answer, while the log here has not come that far
	ownerAt    Position
}

// Resume asks how a subscriber goes on that comes with an id: one from an origin, or the text of a Place. The decision Resumed answers,
// after Config.Patience at the latest. The topic must be open.
func (r *Relay) Resume(now time.Time, name, id string, ticket uint64) {
	r.set(now)
	t := r.topic(name)
	s := &resume{ticket: ticket, id: id, until: r.now.Add(r.cfg.Patience)}
	if len(t.resumes) > 0 { // those who wait are looked at when something changes, and after every Pause
		if route, done := r.answerResume(t, s); done {
			r.resumeAt(t, s, route)
		} else {
			t.resumes = append(t.resumes, s)
		}
		r.flush()
		return
	}
	t.resumes = append(t.resumes, s)
	r.reconcile(t)
	r.flush()
}

// resume answers the subscribers for whom the answer is clear now.
func (r *Relay) resume(t *topic) {
	if len(t.resumes) == 0 {
		return
	}
	waiting := t.resumes[:0]
	for _, s := range t.resumes {
		if route, done := r.answerResume(t, s); done {
			r.resumeAt(t, s, route)
		} else {
			waiting = append(waiting, s)
			r.in(t, r.cfg.Pause)
		}
	}
	clear(t.resumes[len(waiting):])
	t.resumes = waiting
}

// resumeAt answers a subscriber. If an origin's id leaves open what it has seen, a gap comes first.
func (r *Relay) resumeAt(t *topic, s *resume, route Route) {
	l := t.log
	seq, byOrigin := l.byID(s.id)
	if gone := l.newestGone(); !byOrigin && s.id == gone.id {
		seq, byOrigin = gone.seq, true
	}
	if byOrigin && route.Found == Known {
		route.Vanished = route.Vanished || l.mayRepeat(seq, &route)
		if fork, replayed := l.replayedAfterCrash(seq, r.cfg.Patience); replayed {
			route = Route{After: max(min(fork, route.After), l.base), Vanished: true}
		}
		if !route.Vanished && !r.cfg.Alone {
			t.noteResumes(Range{l.position(seq).Epoch, seq, seq})
			r.shareResumes(t)
		}
	}
	if !byOrigin {
		route = r.abandonAtResume(t, s, route)
	}
	if route.Vanished && l.hasKeys() {
		// A state follows the gap and replaces what the client knew, so it needs every later event.
		route = Route{After: route.After, Vanished: true}
	}
	r.decide(Resumed{s.ticket, route})
}

// mayLagMerge reports whether other relays may already show a merged log while this one does not.
func (r *Relay) mayLagMerge(t *topic) bool {
	return t.staged != nil || !r.complete(t) && r.now.Before(r.lastArrivalSettled().Add(r.cfg.Patience))
}

// answerResume finds the answer for one subscriber; false: it has to wait. An id that is unknown here may be known to the owner, or be of
// an event that a relay which comes back will bring.
func (r *Relay) answerResume(t *topic, s *resume) (Route, bool) {
	if !r.complete(t) {
		s.whole = 0
	} else if s.whole.IsZero() {
		s.whole = r.now
	}
	waited := !s.whole.IsZero() && !r.now.Before(s.whole.Add(r.cfg.Reach)) && !r.now.Before(r.lastArrivalSettled().Add(r.cfg.Reach))
	now := r.clock
	if r.cfg.Alone { // no other relay can bring what was lost
		now = time.Time{}
	}
	route, late := t.routeID(s.id, now), waited || !r.now.Before(s.until)
	_, byOrigin := t.log.byID(s.id)
	switch {
	case byOrigin && !late && r.mayLagMerge(t): // the client may have seen the event in the merged log
		return Route{}, false
	case route.Found == Known && route.Missing && (route.Vanished || r.cfg.Alone) && (t.opened || late):
		return afterLoss(route, s.id), late || r.cfg.Alone // else another relay may soon bring what is missing
	case route.Found == Known && (t.opened || late): // if another log replaces this one, Replace takes the subscriber along
		return route, true
	case route.Found == Evicted && (late || t.opened && t.staged == nil && r.first(t) == ""):
		return route, true
	case late:
		return Route{Found: Unknown}, true
	case !r.complete(t):
		return Route{}, false
	}
	if s.ownerRoute != nil && route.Found != Known {
		if s.ownerRoute.Found == Known && s.ownerRoute.After <= t.log.visible && !t.log.has(s.ownerAt) && t.staged == nil {
			s.ownerRoute = nil // the answer of an owner whose log has lost since
		} else {
			route = *s.ownerRoute
		}
	}
	switch {
	case route.Found == Known:
		if route.After > t.log.visible || t.staged != nil && s.ownerRoute != nil {
			return Route{}, false
		}
		if route.After < t.log.base {
			route = Route{Found: Evicted}
		}
		if route.Vanished {
			route = afterLoss(route, s.id)
		}
		return route, true
	case route.Found == Evicted:
		return route, true
	}
	if t.role == owner || t.role == sealed {
		if t.staged != nil {
			route = t.staged.routeID(s.id, r.clock)
		}
		if route.Found == Unknown {
			t.own.contested = r.now
		}
		return route, route.Found == Unknown && r.isVerified(t, s) && r.settled(t)
	}
	if s.ownerRoute != nil && s.ownerRoute.Found == Unknown && t.staged == nil && r.settled(t) {
		return route, true
	}
	to := t.source()
	if !s.asked && r.reachable(to) && !s.retry.After(r.now) {
		s.asked, s.retry = true, r.now.Add(r.cfg.Silence)
		r.send(to, Where{Topic(t.name), s.ticket, s.id})
	} else if s.asked && !s.retry.After(r.now) {
		s.asked = false
	}
	return Route{}, false
}

// afterLoss returns the route of a client whose last events are lost. The client is told of the loss, unless its id
// shows that it already was.
func afterLoss(route Route, id string) Route {
	place, _ := ringbuf.ParsePlace(id)
	wasTold := place.Lost != Position{} && place.Lost == route.Lost
	route.Vanished, route.Missing = !wasTold, false
	if len(route.Skip) == 0 {
		route.Lost = Position{}
	}
	return route
}

// settled says that an unknown id will stay unknown: the log has been complete for a while, and no relay came into view meanwhile or is
// expected back. Soon after a partition, what is unknown may still be merged.
func (r *Relay) settled(t *topic) bool {
	return r.cfg.Alone || !r.now.Before(t.settled.Add(r.cfg.Reach)) && !r.now.Before(r.lastArrivalSettled().Add(r.cfg.Reach)) &&
		(r.lastLost.IsZero() || r.now.Sub(r.lastLost) > returnWindow)
}

// returnWindow is how long a relay is expected back that disappeared without having said that it leaves.
const returnWindow = time.Hour

// lastArrivalSettled returns when the relay that came last has settled. After a partition, relays see each other before the two owners
// meet. Until then neither side knows the other's events.
func (r *Relay) lastArrivalSettled() (at instant) {
	for name, p := range r.peers {
		if settled := p.since.Add(r.cfg.Settle); name != r.cfg.Name && settled.After(at) {
			at = settled
		}
	}
	return at
}

// routeID finds where a client goes on in the log that is shown. If that is a lost branch, and the client comes from the owner's log, it
// has seen there the events that were merged, and does not get them again.
func (t *topic) routeID(id string, now time.Time) Route {
	rt := t.log.routeID(id, now)
	if t.staged != nil {
		rt.Vanished = false // the owner's log may have what is missing
	}
	p, err := ringbuf.ParsePlace(id)
	if t.staged == nil || rt.Found != Known || rt.Lost == (Position{}) || err != nil {
		return rt
	}
	at, _, found := t.staged.router().locate(p.At)
	if found != Known {
		return rt
	}
	for _, e := range t.log.after(rt.After, t.log.head()) {
		if seq, merged := t.staged.rare.find(e.Position); merged && seq <= at && !slices.Contains(rt.Skip, e.Seq) {
			rt.Skip = append(rt.Skip, e.Seq)
		}
	}
	slices.Sort(rt.Skip)
	return rt
}

// isVerified says that, since the subscriber asked, the standby has confirmed that this relay is still the owner.
func (r *Relay) isVerified(t *topic, s *resume) bool {
	o := t.own
	if s.epoch == o.epoch {
		return o.acked >= s.mark
	}
	if t.role == owner {
		r.verify(t)
		s.epoch, s.mark = o.epoch, o.mark+1
	}
	return false
}

func (r *Relay) onWhere(t *topic, from string, m Where) {
	there := There{Topic: Topic(t.name), Ticket: m.Ticket, Route: Route{Found: Ahead}}
	if t.role == owner {
		if there.Route = t.target().routeID(m.ID, r.clock); there.Route.Found == Unknown { // it may have been paused during a takeover
			t.own.contested = r.now
			r.await(t, from, there)
			return
		}
		there.At = t.target().position(there.Route.After)
	}
	if (t.role == follower || t.role == standby) && t.knownOwner != from { // the sender takes this relay for the owner
		r.send(from, Redirect{Topic(t.name), t.knownOwner, t.knownEpoch, Request{}})
	}
	r.send(from, there)
}

func (r *Relay) onThere(t *topic, from string, m There) {
	for _, s := range t.resumes {
		if s.ticket != m.Ticket {
			continue
		}
		s.asked, s.retry = false, r.now.Add(r.cfg.Pause)
		if m.Route.Found != Ahead {
			s.ownerRoute, s.ownerAt = &m.Route, m.At
		}
	}
}

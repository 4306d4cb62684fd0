package topic

import (
	"slices"
	"sync"

	"freshet/ringbuf"
)

// A revision is a topic's log as subscribers read it: a ring, and routes for the subscribers that have read earlier
// revisions. It never changes, but the ring grows.
//
// In a partition, relays continue with logs of their own. When they meet again, one of the logs survives, and becomes
// the next revision. The subscribers are not changed then. Each finds out that its revision is not the current one when
// it is next asked for events.
type revision struct {
	ring      *ringbuf.Ring
	number    uint16 // counts up, and wraps
	ending    Ending // of the streams in earlier revisions; see Set.LogWithdrawn
	redirects []*redirect
}

// A redirect leads the subscribers of one revision to a later one.
type redirect struct {
	ring     *ringbuf.Ring // of the earlier revision
	from, to uint16        // numbers of the revisions
	merged   bool          // both revisions have the same ring, so only subscribers that are catching up need the redirect
	extends  bool          // the later ring only adds older events, so every subscriber stays where it is
	route    func(ringbuf.Place) ringbuf.Route
	routes   sync.Map // from Place to Route, so that subscribers at the same place share the answer
}

// maxRedirects is how many redirects are kept. A subscriber that needs an older one gets a gap.
const maxRedirects = 16

// next returns the revision after r.
func (r *revision) next(ring *ringbuf.Ring, d *redirect) *revision {
	d.from, d.to = r.number, r.number+1
	redirects := slices.Clip(r.redirects)
	if n := len(redirects); d.merged && n > 0 && redirects[n-1].merged {
		d.from, redirects = redirects[n-1].from, redirects[:n-1:n-1] // d includes what that redirect knows
	}
	redirects = append(redirects, d)
	if len(redirects) > maxRedirects {
		redirects = slices.Clone(redirects[1:])
	}
	return &revision{ring: ring, number: r.number + 1, redirects: redirects}
}

// since returns the redirects that lead from revision number to r; false = some are forgotten.
func (r *revision) since(number uint16) ([]*redirect, bool) {
	behind := r.number - number
	i := len(r.redirects)
	for i > 0 && r.number-r.redirects[i-1].to < behind {
		i--
	}
	return r.redirects[i:], behind == 0 || i < len(r.redirects) && r.number-r.redirects[i].from >= behind
}

// ringOf returns the ring of an earlier revision; nil = it is forgotten.
func (r *revision) ringOf(number uint16) *ringbuf.Ring {
	redirects, known := r.since(number)
	switch {
	case !known:
		return nil
	case len(redirects) > 0:
		return redirects[0].ring
	}
	return r.ring
}

// routeFrom returns the route of a subscriber at place p.
func (d *redirect) routeFrom(p ringbuf.Place) ringbuf.Route {
	if r, ok := d.routes.Load(p); ok {
		return r.(ringbuf.Route)
	}
	r := d.route(p)
	d.routes.Store(p, r)
	return r
}

// byPosition routes to a ring with the same log.
func byPosition(ring *ringbuf.Ring) func(ringbuf.Place) ringbuf.Route {
	return func(p ringbuf.Place) ringbuf.Route {
		if p.At.Seq == 0 { // an empty log is forgotten, and the next one has another epoch
			return bySequence(p)
		}
		at, found := ring.Find(p.At.String())
		return ringbuf.Route{Found: found, After: at.Seq()}
	}
}

// bySequence routes subscribers that have seen no event.
func bySequence(p ringbuf.Place) ringbuf.Route {
	return ringbuf.Route{After: p.At.Seq, Lost: p.Lost, Missing: p.Lost != ringbuf.Position{}}
}

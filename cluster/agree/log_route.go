package agree

import (
	"slices"
	"strings"
	"time"

	"freshet/ringbuf"
)

// What a log knows of an id, and how a subscriber goes on. See package ringbuf.
type (
	Found = ringbuf.Found
	Route = ringbuf.Route
)

const (
	Known   = ringbuf.Known
	Evicted = ringbuf.Evicted
	Ahead   = ringbuf.Ahead
	Unknown = ringbuf.Unknown
)

// lostRun is a run of events of one epoch on a lost branch.
type lostRun struct{ epoch, from, to uint64 }

// router is what of a log is needed to compute routes. It never changes, so any goroutine may keep it.
type router struct {
	spans               Lineage
	lost                []Branch
	base, visible, head uint64
	vanished, merged    []Position
	keyed               bool
	placed              []Alias       // where entries stood on lost branches, ascending by Seq; also of entries that are not visible yet
	values              []MergedValue // the kept entries that are merged and have a key
	evictedValue        uint64        // the newest such entry that is evicted; 0 = none
	attached            bool          // for subscribers that are here: events that they have seen and the log does not show yet are left out later
	now                 int64         // the time at which a client comes, Unix seconds; zero: none does
}

// mergeWindow is how long after the last change of owners a branch may still be merged. Later, whoever held it is gone for good.
const mergeWindow = 24 * 60 * 60 // s

// tooOldToMerge says that a branch which ends in this epoch will not be merged any more. An epoch contains the time when it was drawn,
// and where a log forks, one of the two sides draws one. An epoch that is ahead of the clock only prolongs the wait.
func (c *router) tooOldToMerge(epoch uint64) bool {
	return c.now > int64(max(epoch, c.spans.newest())>>nonceBits)+mergeWindow
}

// router returns a router for the log as it is now.
func (l *Log) router() *router {
	return &router{
		spans: l.spans, lost: slices.Clone(l.lost), vanished: l.rare.vanishedFrom(), base: l.base, visible: l.visible, head: l.head(),
		placed:       slices.Clone(l.rare.aliases(l.base, l.head())),
		values:       slices.Clone(l.rare.originalsUpTo(l.head())[len(l.rare.originalsUpTo(l.base)):]),
		evictedValue: l.rare.newestOriginal(l.base),
		merged:       l.rare.mergedEnds(),
		keyed:        l.hasKeys(),
	}
}

// routeAttached returns the routes of subscribers that are here, for when the log is replaced or learns where events of a lost branch
// stand.
func (l *Log) routeAttached() func(Place) Route { return l.reroute(false) }

// reroute is routeAttached. overdue says that no further merge is expected.
func (l *Log) reroute(overdue bool) func(Place) Route {
	c := l.router()
	c.attached = true
	return func(p Place) Route { return c.abandon(p, c.route(p), overdue) }
}

// routeID returns the route of a client that comes with an id: one from an origin, or the text of a Place.
func (l *Log) routeID(id string, now time.Time) Route {
	if seq, known := l.byID(id); known {
		return l.routeOrigin(seq, now)
	}
	switch gone := l.newestGone(); {
	case id == "":
	case id == gone.id && gone.seq >= l.base:
		return Route{After: gone.seq}
	case id == gone.id || id == l.rare.goneEvent().id:
		return Route{Found: Evicted}
	}
	p, err := ringbuf.ParsePlace(id)
	if err != nil {
		return Route{Found: Unknown}
	}
	c := l.router()
	c.now = now.Unix()
	return c.route(p)
}

// routeOrigin returns the route of a client that comes with the id that an origin gave to the entry at seq. If both sides of a partition
// committed that event, the id does not say on which side the client was. Then it gets all that it may lack: perhaps too much, never too
// little.
func (l *Log) routeOrigin(seq uint64, now time.Time) Route {
	if seq > l.visible {
		return Route{Found: Ahead}
	}
	former := l.rare.former(seq)
	if len(former) == 0 {
		return Route{Found: Known, After: seq}
	}
	c := l.router()
	c.now = now.Unix()
	var routes []Route
	for _, p := range former {
		r := c.route(Place{At: p})
		if r.Found == Known || r.Found == Evicted {
			routes = append(routes, r)
		} else if !c.tooOldToMerge(p.Epoch) {
			return Route{Found: Unknown} // a follower may not know where the branch begins, but the owner does
		}
	}
	if !l.rare.oddEntry(seq).merged || len(routes) == 0 {
		routes = append(routes, Route{Found: Known, After: seq})
	}
	return l.combineRoutes(routes)
}

// combineRoutes returns the route of a client of which one of these is right, and nobody knows which. It leaves out only what all of them
// leave out.
func (l *Log) combineRoutes(routes []Route) Route {
	all := routes[0]
	for _, r := range routes[1:] {
		if r.Found == Evicted || all.Found == Evicted {
			return Route{Found: Evicted}
		}
		both := Route{After: min(all.After, r.After)} // Lost stays zero: only one of them has it
		for seq := both.After + 1; reaches(&all, seq) || reaches(&r, seq); seq++ {
			switch {
			case !omits(&all, seq) || !omits(&r, seq):
			case seq == both.After+1:
				both.After = seq
			default:
				both.Skip = append(both.Skip, seq)
			}
		}
		all = both
	}
	return all
}

// omits says that a client on this route does not get the entry at seq. reaches says that there may be such an entry at seq or later.
func omits(r *Route, seq uint64) bool {
	_, skip := slices.BinarySearch(r.Skip, seq)
	return skip || seq <= r.After
}

func reaches(r *Route, seq uint64) bool {
	return seq <= r.After || len(r.Skip) > 0 && seq <= r.Skip[len(r.Skip)-1]
}

// byID returns where the event with this id from an origin stands, if it is kept.
func (l *Log) byID(id string) (seq uint64, known bool) {
	if seq, known = l.ids[id]; known || id == "" || l.ring == nil {
		return seq, known
	}
	e, known := l.ring.Lookup(id)
	return e.At.Seq, known && e.OwnID && string(e.ID) == id // Lookup also takes a position
}

// newestGone returns the newest event that is not kept and whose id is known. Whoever has seen it, and comes back with its id, may have
// missed nothing. It leaves out events that were merged: their ids do not say what else a client has seen.
func (l *Log) newestGone() goneEvent {
	if l.ended.Erased() { // the id was erased, too
		return goneEvent{}
	}
	told := l.rare.goneEvent()
	if l.ring != nil && l.base > told.seq && len(l.rare.former(l.base)) == 0 {
		p := l.position(l.base)
		if id := l.ring.ID(p); id != p.String() {
			return goneEvent{l.base, id}
		}
	}
	return told
}

// noteGone notes an event that this log does not keep. Another relay or the origin has told its id.
func (l *Log) noteGone(e goneEvent) {
	if told := l.rare.goneEvent(); e.id != "" && e.seq >= told.seq && e != told {
		if l.rare == nil {
			l.rare = &rarities{}
		}
		l.rare.gone = e
		l.note(Note{OriginID: e.id, Alias: Alias{Seq: e.seq}})
	}
}

// taken says that an event may not have this id: another has it, or no client could send it back.
func (l *Log) taken(id string) bool {
	_, known := l.byID(id)
	return known || !ringbuf.UsableID(id) || l.isPositionID(id)
}

// isPositionID says that an id is one of the relay's own: a position in an epoch of this log, maybe with a tilde and more after it. No event
// may have such an id.
func (l *Log) isPositionID(id string) bool {
	at, _, _ := strings.Cut(id, "~")
	p, err := ringbuf.ParsePosition(at)
	return err == nil && (l.spans.find(p.Epoch) >= 0 ||
		slices.ContainsFunc(l.lost, func(b Branch) bool { return b.Epoch == p.Epoch }))
}

// route returns the route of a client that has seen a place. It considers visible entries only.
func (c *router) route(p Place) Route {
	r := Route{Lost: p.Lost}
	at, pieces, found := c.locate(p.At)
	if len(pieces) > 0 {
		r.Lost = p.At
	}
	if p.Lost != (Position{}) {
		fork, more, lost := c.locate(p.Lost)
		switch {
		case found == Known && lost == Known && c.rereadValues(pieces, at, fork):
			found = Unknown
		case found == Known && lost == Known:
			at, pieces = max(at, fork), append(pieces, more...)
		case found == Unknown && lost == Known && len(more) == 0: // the client is back on the branch that it left
			at, found, r.Lost, r.Missing = fork, Known, p.At, true
		case lost == Unknown:
			r.Missing = true
		case found == Known:
			found = lost // it is Ahead
		}
	}
	if found != Known {
		return Route{Found: found}
	}
	if at < c.base {
		return Route{Found: Evicted}
	}
	r.After = at
	seen, placed := uint64(0), uint64(0)
	for _, q := range pieces {
		seen += q.to - q.from + 1
	}
	for _, a := range c.placed {
		if a.Seq > c.visible || !inRuns(pieces, a.Former) {
			continue
		}
		placed++
		if n := len(r.Skip); a.Seq > at && (n == 0 || r.Skip[n-1] != a.Seq) {
			r.Skip = append(r.Skip, a.Seq)
		}
	}
	if r.Missing = (r.Missing || placed < seen) && !c.tooOldToMerge(r.Lost.Epoch); !r.Missing && len(r.Skip) == 0 {
		r.Lost = Position{}
	}
	r.Vanished = r.Missing && seen > 0 && !c.attached && c.lostWithCrash(r.Lost)
	return r
}

// rereadValues reports whether a client has read values on a lost branch after it had passed them in
// this log, up to seq. They have overwritten later ones, so it needs the state. Evicted values
// that were merged after the branch's fork are assumed to be among them.
func (c *router) rereadValues(read []lostRun, fork, seq uint64) bool {
	return len(read) > 0 && (c.evictedValue > fork || slices.ContainsFunc(c.values, func(v MergedValue) bool {
		return v.Seq < seq && inRuns(read, v.At)
	}))
}

// lostWithCrash says that the event at a position of a lost branch was lost with a relay that crashed. If it has a place in this log, it was
// not, and neither were those before it: a ring may have evicted them since.
func (c *router) lostWithCrash(p Position) bool {
	return slices.ContainsFunc(c.vanished, func(from Position) bool { return from.Epoch == p.Epoch && from.Seq <= p.Seq }) &&
		!slices.ContainsFunc(c.placed, func(a Alias) bool { return a.Former == p })
}

// locate follows a position from branch to branch until it is in this log. It returns the sequence up to which the client has seen this
// log, and what it has seen on lost branches.
func (c *router) locate(p Position) (at uint64, pieces []lostRun, found Found) {
	for range maxBranches + 1 {
		if p.Seq == 0 { // before the first entry of any log
			return 0, pieces, Known
		}
		if i := c.spans.find(p.Epoch); i >= 0 {
			first, last := c.spans[i].First, c.spans.last(i, c.head)
			switch {
			case p.Seq+1 < first:
				return 0, nil, Unknown // no entry of that epoch ever stood there
			case p.Seq <= min(last, c.visible):
				return p.Seq, pieces, Known
			case (i == len(c.spans)-1 || p.Seq <= last) && c.attached:
				return c.visible, append(pieces, lostRun{p.Epoch, c.visible + 1, p.Seq}), Known
			case i == len(c.spans)-1 || p.Seq <= last:
				return 0, nil, Ahead
			default:
				return last, append(pieces, lostRun{p.Epoch, last + 1, p.Seq}), Known
			}
		}
		i := slices.IndexFunc(c.lost, func(b Branch) bool { return b.Epoch == p.Epoch })
		if i < 0 || p.Seq+1 < c.lost[i].First {
			return 0, nil, Unknown
		}
		if p.Seq >= c.lost[i].First {
			pieces = append(pieces, lostRun{p.Epoch, c.lost[i].First, p.Seq})
		}
		p = c.lost[i].After
	}
	return 0, nil, Unknown
}

package agree

import (
	"iter"
	"maps"
	"time"
)

// A feed has a topic of its own, whose entries are cursors: how far the feed has come at its origin. The owner of that topic pulls the
// feed, publishes the events to their topics, and commits a cursor once all events up to it are committed. This file is about the owners
// of the events' topics: they refuse what comes from a former owner of the feed, and drop what the origin repeats.
//
// A cursor is an entry with a FeedMark and without an id. After a partition, cursors of the lost branch are not merged: they say what was
// published on that side only.

// feedPull is the newest pull of a feed that the topic's owner has seen.
type feedPull struct {
	mark      FeedMark
	repeating bool   // all events of this pull were known so far: the origin repeats what came before the cursor
	began     uint64 // the log's head before the pull, or when this relay became the owner
}

// loadFeeds finds out what the log says about feeds, when this relay becomes the owner.
func (r *Relay) loadFeeds(t *topic) {
	t.feeds, t.early = nil, nil
	l := t.target()
	for name, m := range l.marks {
		put(&t.feeds, name, feedPull{mark: m, began: l.head()})
		r.noteFormerPull(t, m)
	}
	if l.rare == nil {
		return
	}
	for _, o := range l.rare.odd {
		if e, _ := l.entry(o.seq); e.Merged && e.Feed.Name != "" {
			put(&t.early, e.Sum, e.Commit)
		}
	}
}

// admit says whether an event from a feed is not appended, and what its publisher is told. That is so if
//
//   - it comes from a relay that does not pull the feed any more, or on a connection that was replaced;
//   - the origin repeats it after a reconnect: all events of this pull so far were known;
//   - it is known, and came before this pull, from a merge or from a former owner of the feed.
//
// Another event with a known id is a new event.
func (r *Relay) admit(t *topic, e *Entry) (Result, bool) {
	if e.Feed.Name == "" {
		return Result{}, false
	}
	p := t.feeds[e.Feed.Name]
	if e.Feed.before(p.mark) {
		return Result{Outcome: Stale, Position: Position{Epoch: p.mark.Epoch}}, true
	}
	l := t.target()
	if p.mark.before(e.Feed) {
		if p.mark.Epoch != e.Feed.Epoch {
			r.noteFormerPull(t, e.Feed)
		}
		p = feedPull{e.Feed, true, l.head()}
	}
	at, known := l.findItem(e)
	p.repeating = p.repeating && known
	put(&t.feeds, e.Feed.Name, p)
	early := r.clock.UnixMilli()-t.early[e.Sum] < r.cfg.KeyAge.Milliseconds() // later, the origin means a new event
	delete(t.early, e.Sum)
	if !p.repeating && !(known && early) {
		return Result{}, false
	}
	if !p.repeating {
		r.restateRepeated(t, e, at, p.began)
	}
	// If the answer is lost, the repetition gets the same one.
	l.addPast(Record{Key: e.Key, At: at, Value: e.Number, Time: uint32(r.clock.Unix()), Count: 1})
	res := Result{Outcome: Duplicate, Position: at, Count: e.Number}
	if l.keeps(at) {
		old, _ := l.entry(at.Seq)
		res.ID = old.ID
	}
	return res, true
}

// noteFormerPull notes what a former owner of the feed has brought lately. After a partition, that one may have come further than the
// owner that stays, which then brings the same events among others that are new here.
func (r *Relay) noteFormerPull(t *topic, by FeedMark) {
	l := t.target()
	for _, e := range l.after(l.before(r.clock.Add(-2*r.cfg.Patience)), l.head()) {
		if e.Feed.Named && e.Feed.Name == by.Name && e.Feed.Epoch != by.Epoch {
			put(&t.early, e.Sum, e.Commit)
		}
	}
}

// renewOwnership is called when the owner of an event's topic has seen a later pull of a feed than this relay's. If this relay still owns
// the feed, the later pull was on a lost branch. Then this relay needs an epoch above that one. If it is not the owner any more, its
// standby refuses that.
func (r *Relay) renewOwnership(feed string, seen uint64) {
	t := r.topics[feed]
	if t == nil || t.own == nil || seen <= t.own.told || t.own.told == 0 {
		return
	}
	r.sawEpoch(t, seen)
	o := t.own
	o.told = 0
	if t.role == sealed { // if the handover fails, reopen begins a new epoch
		return
	}
	switch {
	case o.epoch > seen: // it has a later epoch already, since it replaced its standby
		r.tellOwnership(t)
	case o.standby != "":
		since := o.standbySince // keep the old time: else two owners that do this in turn would never hand over, and never meet
		o.fresh = false
		r.enlist(t, o.standby)
		o.standbySince = since
	case o.alone:
		r.beginEpoch(t)
		t.mark(r)
	default:
		o.fresh = false // the next standby comes with a new epoch
	}
	r.ensureStandby(t)
}

// tellOwnership tells this process under which epoch it owns the topic, when renewOwnership has raised it.
// A sealed owner still has the old one.
func (r *Relay) tellOwnership(t *topic) {
	if o := t.own; o.told == 0 && t.role != sealed && (o.confirmed == o.epoch || o.alone) {
		o.told = o.epoch
		r.decide(Ownership{t.name, false, o.epoch})
		r.decide(Ownership{t.name, true, o.epoch})
	}
}

// RepeatOwnership repeats the Ownership of each topic that is owned here, for feeds that were configured later.
func (r *Relay) RepeatOwnership(now time.Time) {
	r.set(now)
	for _, t := range r.sorted() {
		if t.role == owner && t.own.told != 0 {
			r.decide(Ownership{t.name, true, t.own.told})
		}
	}
	r.flush()
}

// Ungapped lists, in no order, the logs here that a feed has written to, and that end neither for good nor with an
// origin's gap. accept chooses among them by their name and the names of those feeds.
func (r *Relay) Ungapped(accept func(log string, feeds iter.Seq[string]) bool) (names []string) {
	for name, t := range r.topics {
		l := t.target()
		if len(l.marks) == 0 || l.head() == 0 || t.hasEnded() || len(l.tail) == 0 && l.ring != nil && l.ring.EndsWithGap() {
			continue
		}
		if accept(name, maps.Keys(l.marks)) {
			names = append(names, name)
		}
	}
	return names
}

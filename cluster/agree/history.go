package agree

import (
	"slices"
	"time"
)

// A relay can write what it shows to a history on the disk, and read it when it starts. To the protocol the history is a follower for which
// nobody waits. From time to time Record returns what it lacks: for each topic one page, which can have many commits. A relay that has
// restored a log behaves like one that was cut off since: it takes the topic over if it is alone, else it follows the owner and offers
// what that lacks.

// Page is how a topic's log goes on after what the history has. If Copy.Common is 0, the page is the whole log.
type Page struct {
	Topic
	Copy    Copy
	Changed int64    // when the log last changed, Unix milliseconds
	Loss    Loss     // found in an earlier history, and not settled yet
	Evicted Eviction // zero: no more than the earlier pages say
}

// Recording is a page to write, and what to do with the earlier ones.
type Recording struct {
	Page
	Gone   bool // there is no page, because this relay has dropped the topic
	Erased bool // none of the topic's events may stay on the disk
}

// recorded is what the history has of a topic.
type recorded struct {
	log     *Log // nil: nothing
	epoch   uint64
	upTo    uint64
	noted   int
	ended   Ending
	evicted Eviction
	listed  bool // the topic is in Relay.unrecorded
}

// recorded returns what the history has of this log when it lacks nothing.
func (l *Log) recorded() recorded {
	return recorded{log: l, epoch: l.spans.upTo(l.visible).newest(), upTo: l.visible, noted: l.noted(), ended: l.ended, evicted: l.evicted()}
}

// record notes the topic if the history lacks something of it.
func (r *Relay) record(t *topic) {
	if !r.cfg.History {
		return
	}
	if t.recorded == nil {
		if t.log.visible == 0 && t.log.ended == 0 {
			return // there is nothing to keep
		}
		t.recorded = &recorded{}
	}
	if h := t.recorded; !h.listed && *h != t.log.recorded() {
		h.listed = true
		r.unrecorded = append(r.unrecorded, t.name)
	}
}

// Unrecorded returns how many topics have something that the history lacks.
func (r *Relay) Unrecorded() int { return len(r.unrecorded) }

// Record returns what the history lacks of some topics, with about most bytes of events. Call it again until the result is empty.
func (r *Relay) Record(topics, bytes int) (list []Recording, rest int) {
	for ; len(r.unrecorded) > 0 && topics > 0 && bytes > 0; r.unrecorded = r.unrecorded[1:] {
		topics--
		name := r.unrecorded[0]
		t := r.topics[name]
		if t == nil || t.recorded == nil {
			list = append(list, Recording{Page: Page{Topic: Topic(name)}, Gone: true})
			continue
		}
		h, l := t.recorded, t.log
		if !h.listed { // it was dropped and is back, so it is in the list twice
			continue
		}
		p := Page{Topic: Topic(name), Changed: r.changedAt(t)}
		p.Loss = t.pendingLoss()
		erased := l.ended.Erased() && !h.ended.Erased()
		if h.log == l && h.upTo >= l.base && !erased {
			p.Copy = Copy{
				Common: h.upTo, Base: h.upTo, Lineage: l.spans.upTo(l.visible).since(h.upTo), Notes: l.notesAfter(h.noted),
				Entries: l.after(h.upTo, l.visible), Ended: l.ended,
			}
			if h.evicted != l.evicted() {
				p.Evicted = l.evicted()
			}
		} else { // the topic is new, its log was replaced, or events were evicted before they were recorded
			p.Copy = l.copyFor(nil, 0, l.visible)
		}
		if t.withholdsEnd(l) { // it is stored with the last events
			p.Copy.Ended = 0
		}
		bytes -= len(name)
		for i := range p.Copy.Entries {
			bytes -= p.Copy.Entries[i].size()
		}
		list = append(list, Recording{Page: p, Erased: erased})
		*h = l.recorded()
	}
	if len(r.unrecorded) == 0 {
		r.unrecorded = nil
	}
	return list, min(topics, len(r.unrecorded))
}

// Rerecord has the history get topics whole again, because it could not write the last pages or wants to drop old ones.
func (r *Relay) Rerecord(names []string) {
	for _, name := range names {
		if t := r.topics[name]; t != nil && t.recorded != nil {
			*t.recorded = recorded{ended: t.recorded.ended, listed: t.recorded.listed}
			r.record(t)
		} else {
			r.unrecorded = append(r.unrecorded, name)
		}
	}
}

// Restore takes a page of the history. Call it before View, with the pages of each topic in order, and Restored after the last one.
func (r *Relay) Restore(now time.Time, p Page) {
	r.set(now)
	t, c := r.topic(p.About()), p.Copy
	if r.rejects(t, fromHistory, p.Check()) {
		t.losePage()
		return
	}
	r.restoreDamage(t, &p)
	if c.Common == 0 || c.Common != t.log.head() { // the page is the whole log, or follows a hole that was not bridged
		t.log = newLog(&t.rule.Limits)
	}
	if r.rejects(t, fromHistory, t.log.fit(&c)) {
		t.losePage()
		return
	}
	r.applyCopy(t, c)
	r.reveal(t, t.log.head())
	t.log.repeat(p.Evicted)
	t.restoreHoles(&p)
	r.memory.restoring = true
	t.quiet = r.when(time.UnixMilli(p.Changed))
	has := t.log.recorded()
	t.recorded = &has
	r.flush()
}

// Restored ends a restoration. It drops topics that all other relays have dropped by now, so that an erased topic does not come back. Topics
// that somebody needs, such as those of feeds, are never dropped.
func (r *Relay) Restored(now time.Time) {
	r.set(now)
	r.memory.restoring = false
	for _, t := range r.sorted() {
		l, keep := t.log, r.idleFor(t)
		for _, s := range l.spans {
			r.epochs.raiseFloor(s.Epoch >> nonceBits)
		}
		if l.ended != 0 {
			keep = r.knownFor(t, l.ended)
		}
		if !r.busy(t) && r.now.Sub(t.quiet) >= keep {
			r.noteExpired(t)
			r.drop(t)
			continue
		}
		// Each start of a relay begins an epoch. Of those without an entry only the last is needed.
		for n := len(l.spans); n > 1 && l.spans[n-2].First > l.head(); n-- {
			l.spans = slices.Concat(l.spans[:n-2], l.spans[n-1:])
		}
		if !r.cfg.Alone { // alone, nobody has what is not here
			r.doubtRestored(t)
			t.assumeResumes()
			l.noteVanished(Position{Epoch: l.spans.newest(), Seq: l.head() + 1})
		}
	}
}

// withholdsRestored reports whether a restored log must not get an owner yet, here or at another relay.
func (r *Relay) withholdsRestored(t *topic) bool {
	return r.awaitsRecollections(t) || r.awaitsRepair(t)
}

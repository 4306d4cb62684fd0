package agree

import (
	"cmp"
	"slices"
	"time"

	"freshet/ringbuf"
)

// The end of a topic is not an event in its log, but a time that is sent with each copy of the log, and with later entries. So it is not
// evicted, and events that are merged after the end do not change it.
//
// A topic can also be erased: every relay throws its events away, and remembers the end for Config.Forget.

// Ending is when a topic ended, in Unix milliseconds; 0: it has not. If it is negative, the topic was also erased then.
type Ending int64

// Erased says that the topic was erased, too.
func (e Ending) Erased() bool { return e < 0 }

func (e Ending) time() time.Time { return time.UnixMilli(max(int64(e), -int64(e))) }

// end ends a topic as its owner, or erases it. As with an event, that counts once the standby knows it.
func (r *Relay) end(t *topic, kind Kind) Result {
	o := t.own
	o.ending, o.endMark = Ending(r.clock.UnixMilli()), o.mark+1
	if kind == Erase {
		o.ending = -o.ending
	}
	return Result{Outcome: Committed, Position: t.target().position(t.target().head())}
}

// ended returns when the topic ended, also if the standby does not know it yet.
func (t *topic) ended() Ending {
	if t.own != nil && t.own.ending != 0 {
		return t.own.ending
	}
	return t.target().ended
}

func (t *topic) hasEnded() bool { return t.ended() != 0 }

// awaitsLastEvents says that the log has ended, and holds events that are not visible yet. A standby
// hears of the end together with the last event, and shows that only once the owner has committed it.
// Neither subscribers nor followers may learn of the end before. An erasure does not wait.
func (l *Log) awaitsLastEvents() bool {
	return l.ended != 0 && !l.ended.Erased() && l.visible < l.head()
}

// withholdsEnd says that the end of one of the topic's logs must not leave this relay yet.
func (t *topic) withholdsEnd(l *Log) bool { return t.role == standby && l.awaitsLastEvents() }

// shownEnd returns the end for the relays that follow from here.
func (t *topic) shownEnd() Ending {
	l := t.target()
	if t.withholdsEnd(l) {
		return 0
	}
	return l.ended
}

// hasExpired says that a topic has ended so long ago that only its users keep it.
func (r *Relay) hasExpired(t *topic) bool {
	end := t.ended()
	return end != 0 && r.clock.Sub(end.time()) >= r.knownFor(t, end)
}

// knownFor returns how long the end of a topic is remembered.
func (r *Relay) knownFor(t *topic, e Ending) time.Duration {
	if e.Erased() {
		return r.cfg.Forget
	}
	return r.endedFor(t.name, t.rule)
}

// endedFor is knownFor of a topic that was not erased.
func (r *Relay) endedFor(name string, rule *ringbuf.Rule) time.Duration {
	known := cmp.Or(rule.Ended, r.cfg.Ended)
	if r.delayOf != nil {
		known += r.delayOf(name)
	}
	return known
}

// DelayForgetting keeps an ended topic for as much longer as delayOf returns, which can be nil.
func (r *Relay) DelayForgetting(delayOf func(log string) time.Duration) { r.delayOf = delayOf }

// setEnded notes when the log ended, and throws its events away if it was erased.
func (r *Relay) setEnded(t *topic, at Ending) {
	l := t.target()
	if l.ended = at; !at.Erased() {
		return
	}
	l.evict(ringbuf.Everything)
	l.runs, l.past, l.items, l.keys = nil, nil, nil, 0
	if l.rare != nil {
		l.rare.drops = nil
	}
	if t.unmerged = nil; l == t.log {
		r.decide(Trimmed{t.name})
	}
}

// hearEnd takes over whether the copied log has ended. If the topic has ended only here, on a lost branch, this relay publishes the end
// to the owner. An end that need not be remembered any longer belongs to a former topic of this name, and is dropped.
func (r *Relay) hearEnd(t *topic, at Ending) {
	l := t.target()
	here := l.ended
	if here != 0 && r.clock.Sub(here.time()) >= r.knownFor(t, here) {
		here = 0
	}
	switch {
	case here == 0 || at.Erased():
		if l.ended != at {
			r.setEnded(t, at)
		}
	case at == 0 || here.Erased():
		r.publishEnd(t, here)
	}
}

// publishEnd asks the owner to end the topic, or to erase it.
func (r *Relay) publishEnd(t *topic, at Ending) {
	kind := End
	if at.Erased() {
		kind = Erase
	}
	b := &t.outbox
	if slices.ContainsFunc(b.queue, func(s submission) bool { return s.entries[0].Kind == kind }) {
		return
	}
	wish := []Entry{{Kind: kind}}
	b.addKeys(r, wish)
	b.add(submission{entries: wish, until: r.now.Add(r.cfg.Patience)})
}

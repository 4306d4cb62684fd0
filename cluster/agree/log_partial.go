package agree

import "freshet/ringbuf"

// A state that has lost keys is partial; see ringbuf.Ring.Partial. A shared mark is a Note, so it reaches
// the standby, the followers and the history. Events clear it, so that needs no message.
//
// A loss to the topic's limits is local: relays with the same limits drop the same keys, and those with larger
// ones keep the whole state. It spreads only with a copy of the state, and can be repaired (state_repair.go).

// StateLost says that a topic's state has lost keys at this relay. It is not repeated while the
// state stays partial.
type StateLost struct {
	Topic string
	Cause ringbuf.Cause
}

func (StateLost) decision() {}

// Eviction says what a log has given up beyond its limits, so that a restart does not bring it back.
type Eviction struct {
	Events, State uint64 // up to these sequences
}

// losses is what a log has lost. Most logs have none.
type losses struct {
	evicted  Eviction
	marked   uint64 // the highest Note.LostBefore since the state was last complete
	counted  uint64 // the same for losses that were counted, here or elsewhere
	reported bool   // StateLost was decided
}

func (l *Log) ensureLosses() *losses {
	if l.losses == nil {
		l.losses = &losses{}
	}
	return l.losses
}

func (l *Log) evicted() Eviction {
	if l.losses == nil {
		return Eviction{}
	}
	return l.losses.evicted
}

// markPartial records that values up to a sequence may be missing from the state.
func (l *Log) markPartial(seq uint64) {
	if l.ended.Erased() {
		return
	}
	if l.ring != nil {
		l.ring.MarkPartial(seq)
	}
	if x := l.ensureLosses(); seq >= x.marked {
		x.marked, x.counted = seq+1, max(x.counted, seq+1)
		l.note(Note{LostBefore: x.marked})
	}
}

// lostBefore returns Note.LostBefore for the state as it is now; 0 = it is complete.
func (l *Log) lostBefore() uint64 {
	if l.ring != nil {
		if seq, partial := l.ring.LostUpTo(); partial {
			return seq + 1
		}
	} else if l.losses != nil {
		return l.losses.marked
	}
	return 0
}

// hasLocalLoss reports whether the state is partial without a shared mark.
func (l *Log) hasLocalLoss() bool {
	return l.lostBefore() > 0 && (l.losses == nil || l.losses.marked == 0)
}

// SetDerived sets a function that reports whether a view or a feed derives a log's events from its state.
func (r *Relay) SetDerived(isDerived func(name string) bool) { r.isDerived = isDerived }

// sharesLoss reports whether even a loss to the limits gets a shared mark. Nothing repairs a single relay, or
// the cluster's own logs. Expiry, views and feeds remove or patch only the keys that they find in the state, so
// those that the owner has lost may be wrong where they remain.
func (r *Relay) sharesLoss(t *topic) bool {
	switch {
	case r.cfg.Alone || isInternal(t.name):
		return true
	case t.own == nil:
		return false
	}
	return t.rule.KeyTTL > 0 || r.isDerived != nil && r.isDerived(t.name)
}

// evict drops the visible entries up to a sequence. With ringbuf.Everything it also drops the state.
func (l *Log) evict(upTo uint64) {
	switch {
	case upTo == ringbuf.Everything && l.ended.Erased():
		if l.losses, l.base = nil, l.visible; l.ring != nil {
			l.ring.Erase()
		}
	case l.ring != nil && upTo > l.base:
		l.ring.EvictTo(min(upTo, l.visible))
		l.base = l.ring.Oldest().Seq()
		if l.ensureLosses().evicted.Events = l.base; upTo == ringbuf.Everything {
			l.dropState(l.base)
		}
	}
}

// dropState drops the values and tombstones up to a sequence whose events are evicted.
func (l *Log) dropState(upTo uint64) {
	if upTo == 0 {
		return
	}
	l.ring.DropState(upTo)
	l.ensureLosses().evicted.State = min(upTo, l.base)
	if seq, partial := l.ring.LostUpTo(); partial {
		l.markPartial(seq)
	}
}

// repeat gives up what the log had given up before a restart.
func (l *Log) repeat(e Eviction) {
	if e != (Eviction{}) && l.ring != nil {
		l.evict(e.Events)
		l.dropState(e.State)
		l.ring.Compact()
	}
}

// checkState reports keys that the ring has dropped because of its limits.
func (r *Relay) checkState(t *topic) {
	l := t.log
	before := l.lostBefore()
	if before == 0 {
		if l.losses != nil {
			l.losses.reported, l.losses.marked = false, 0
		}
		return
	}
	x := l.ensureLosses()
	isNew := before > x.counted
	x.counted = max(x.counted, before)
	if l.hasLocalLoss() && r.sharesLoss(t) {
		l.markPartial(before - 1)
		t.mark(r)
	}
	if !isNew {
		return
	}
	if cause := l.ring.LossCause(); cause != ringbuf.LostElsewhere {
		r.reportLoss(t, cause)
	}
}

func (r *Relay) reportLoss(t *topic, cause ringbuf.Cause) {
	r.memory.usage.Losses[cause]++
	if x := t.log.ensureLosses(); !x.reported {
		x.reported = true
		r.decide(StateLost{t.name, cause})
	}
}

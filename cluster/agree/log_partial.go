package agree

import "freshet/ringbuf"

// A state that has lost keys is partial; see ringbuf.Ring.Partial. The mark is a Note, so it reaches
// the standby, the followers and the history. Events clear it, so that needs no message.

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
	marked   uint64 // the highest Note.LostBefore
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

// checkState reports keys that the ring has dropped because of its limits. Only the first loss
// becomes a note: relays with the same limits drop the same keys.
func (r *Relay) checkState(t *topic) {
	l := t.log
	before := l.lostBefore()
	if before == 0 {
		if l.losses != nil {
			l.losses.reported = false
		}
		return
	}
	x := l.ensureLosses()
	if before <= x.counted {
		return
	}
	if x.counted = before; !x.reported {
		l.markPartial(before - 1)
		t.mark(r)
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

package topic

import (
	"sync"
	"sync/atomic"

	"freshet/relay/internal/fanout"
	"freshet/relay/push"
	"freshet/ringbuf"
)

// An audience has a topic's subscribers, and wakes them when there is something new. A wake-up carries no data: each
// subscriber reads from its own place to the head of the log.
type audience struct {
	waiting push.Wakers                  // subscribers whose stream has not begun
	source  atomic.Pointer[sourceStatus] // nil = it was never down
	silence atomic.Pointer[silence]      // written under mu; nil = no EventTimeout is being watched

	proof    atomic.Pointer[proof]         // nil = no stream asks for pulses
	upstream atomic.Pointer[upstreamPulse] // nil = there was none

	// mu guards what follows. Fanout.Wake is called with it held.
	mu      sync.Mutex
	fanouts []engineFanout // of the streams
	paces   []*pace
	follow  *following // nil = the topic's upstream is not followed
	woken   uint64     // sequence of the newest event for which streams were woken
	wokenIn uint16     // its revision
	present int32      // number of subscribers, including those whose stream has not begun
	parked  int32      // those that need no open log; see reader.park
	leftAt  uint32     // when the last subscriber left, in Unix seconds

	filtered    atomic.Int32 // readers with a key filter; not guarded, and here to save padding
	wakePending atomic.Bool  // see wakeAfter
}

// An engineFanout wakes the streams that one engine serves, at one pace and with one kind of pulses.
type engineFanout struct {
	engine push.Engine
	pace   *pace // nil = none
	pulses pulseKind
	push.Fanout
}

// fanout returns the Fanout for the streams of an engine at a pace; nil = without a pace. It exists until the last
// subscriber has left.
func (t *topic) fanout(e push.Engine, p *pace) push.Fanout { return t.fanoutWith(e, p, noPulses) }

// fanoutWith is fanout for the streams with a kind of pulses.
func (t *topic) fanoutWith(e push.Engine, p *pace, pulses pulseKind) push.Fanout {
	a := &t.audience
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, f := range a.fanouts {
		if f.engine == e && f.pace == p && f.pulses == pulses {
			return f.Fanout
		}
	}
	f := e.NewFanout(t.rule().Coalesce)
	a.fanouts = append(a.fanouts, engineFanout{e, p, pulses, f})
	return f
}

// wake wakes all subscribers, including those with a pace.
func (a *audience) wake() {
	a.mu.Lock()
	for _, f := range a.fanouts {
		f.Wake()
	}
	a.mu.Unlock()
	a.waiting.Wake()
}

// grew is called when the log has grown. It wakes the subscribers that select a new event: at once,
// or when their pace allows it.
func (t *topic) grew() {
	a := &t.audience
	a.mu.Lock()
	log, head := t.log.Load(), t.visible.Load()
	byKey := log.number == a.wokenIn && a.wakesByKey(a.woken, head)
	for _, f := range a.fanouts {
		if f.pace == nil && !(byKey && wakeKeys(f.Fanout, log.ring, a.woken, head)) {
			f.Wake()
		}
	}
	a.woken, a.wokenIn = head, log.number
	for _, p := range a.paces {
		p.schedule()
	}
	a.mu.Unlock()
	a.waiting.Wake()
}

func (a *audience) size() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return int(a.present)
}

// wakesByKey reports whether wakeKeys is cheaper than waking all streams.
func (a *audience) wakesByKey(after, head uint64) bool {
	const mostEvents = 1024
	return a.filtered.Load() > 0 && after < head && head-after <= mostEvents
}

// wakeKeys wakes the streams that select an event in (after, head]. It returns false if all streams
// must be woken instead.
func wakeKeys(f push.Fanout, ring *ringbuf.Ring, after, head uint64) bool {
	for c := ringbuf.CursorAfter(after); c.Seq() < head; {
		e, _, ok := ring.Step(&c)
		h := ringbuf.HeaderOf(e.Body)
		if !ok || h.Op == ringbuf.OpControl {
			return false
		}
		fanout.WakeKey(f, h.Key)
	}
	return true
}

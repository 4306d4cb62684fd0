package topic

import (
	"sync"
	"sync/atomic"

	"freshet/relay/push"
)

// An audience has a topic's subscribers, and wakes them when there is something new. A wake-up carries no data: each
// subscriber reads from its own place to the head of the log.
type audience struct {
	waiting push.Wakers                  // subscribers whose stream has not begun
	source  atomic.Pointer[sourceStatus] // nil = it was never down

	// mu guards what follows. Fanout.Wake is called with it held.
	mu      sync.Mutex
	fanouts []engineFanout // of the streams
	paces   []*pace
	present int        // number of subscribers, including those whose stream has not begun
	follow  *following // nil = the topic's upstream is not followed
}

// An engineFanout wakes the streams that one engine serves, at one pace.
type engineFanout struct {
	engine push.Engine
	pace   *pace // nil = none
	push.Fanout
}

// fanout returns the Fanout for the streams of an engine at a pace; nil = without a pace. It exists until the last
// subscriber has left.
func (t *topic) fanout(e push.Engine, p *pace) push.Fanout {
	a := &t.audience
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, f := range a.fanouts {
		if f.engine == e && f.pace == p {
			return f.Fanout
		}
	}
	f := e.NewFanout(t.set.config.Coalesce)
	a.fanouts = append(a.fanouts, engineFanout{e, p, f})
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

// grew is called when the log has grown. It wakes all subscribers without a pace, and the others when their pace allows
// it.
func (a *audience) grew() {
	a.mu.Lock()
	for _, f := range a.fanouts {
		if f.pace == nil {
			f.Wake()
		}
	}
	for _, p := range a.paces {
		p.schedule()
	}
	a.mu.Unlock()
	a.waiting.Wake()
}

func (a *audience) size() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.present
}

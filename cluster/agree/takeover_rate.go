package agree

import (
	"time"

	"github.com/cespare/xxhash/v2"
)

// A takeover asks every relay, so a loop of them would load the whole cluster. Whatever causes them,
// a relay takes one topic over at most takeoverBurst times in a row, and then once in takeoverEvery.
// Each takeover adds takeoverEvery to the topic's debt, which time pays off.
const (
	takeoverEvery = time.Second
	takeoverBurst = 10
	takeoverSlots = 1024 // topics whose debt is remembered
)

// takeoverDebts outlives the topics, since a loop may drop its topic each time. A topic replaces any
// other in its slot, so mass failovers are never delayed.
type takeoverDebts [takeoverSlots]takeoverDebt

type takeoverDebt struct {
	hash     uint64  // of the topic's name
	paidAt   instant // zero: there is no debt
	reported bool    // the next takeover was reported as delayed
}

func (debts *takeoverDebts) of(name string) takeoverDebt {
	hash := xxhash.Sum64String(name)
	if debt := debts[hash%takeoverSlots]; debt.hash == hash {
		return debt
	}
	return takeoverDebt{hash: hash}
}

func (debts *takeoverDebts) set(debt takeoverDebt) { debts[debt.hash%takeoverSlots] = debt }

// countTakeover adds a takeover to the topic's debt. A relay without a cluster asks nobody, and has
// no limit.
func (r *Relay) countTakeover(t *topic) {
	if r.cfg.Alone {
		return
	}
	debt := r.takeovers.of(t.name)
	debt.paidAt = max(debt.paidAt, r.now).Add(takeoverEvery)
	debt.reported = false
	r.takeovers.set(debt)
}

// delayTakeover reports whether a takeover must wait, and then has reconcile try it again.
func (r *Relay) delayTakeover(t *topic) bool {
	debt := r.takeovers.of(t.name)
	wait := debt.paidAt.Sub(r.now) - (takeoverBurst-1)*takeoverEvery
	if debt.paidAt.IsZero() || wait <= 0 {
		return false
	}
	if !debt.reported {
		debt.reported = true
		r.takeovers.set(debt)
		r.decide(Notice{t.name, "delayed", ""})
	}
	r.in(t, wait)
	return true
}

// keepEmptyUntil returns how long the owner keeps an empty topic that nobody wants; zero: not at
// all. Each client that polls such a topic causes a takeover. From half the burst on the owner keeps
// the topic until the debt is paid, so that clients never meet the limit.
func (r *Relay) keepEmptyUntil(t *topic) instant {
	paidAt := r.takeovers.of(t.name).paidAt
	if paidAt.Sub(t.own.began) < takeoverBurst/2*takeoverEvery {
		return 0
	}
	return paidAt
}

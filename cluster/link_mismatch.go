package cluster

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// mismatchAge is how long a mismatch is reported after it was last seen. A link that fails is
// redialed several times a second, so a lasting cause renews it.
const mismatchAge = 5 * time.Second

// mismatches holds the relays whose link ended on a message that could not be decoded, or whose
// versions do not overlap with this relay's. It is safe for concurrent use.
type mismatches struct {
	mu     sync.Mutex
	byPeer map[string]mismatch
	logged logLimit
}

type mismatch struct {
	reason string
	seen   time.Time
}

// reportMismatch records why this relay and a peer cannot work together, and logs it.
func (ls *Links) reportMismatch(peer string, reason error) {
	m, now := &ls.mismatches, time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.expire(now)
	if m.byPeer == nil {
		m.byPeer = map[string]mismatch{}
	}
	if len(m.byPeer) < maxAddresses {
		m.byPeer[peer] = mismatch{reason.Error(), now}
	}
	if m.logged.allow(now, peer) {
		ls.log.Error("a relay runs an incompatible release", "name", peer, "error", reason)
	}
}

func (m *mismatches) expire(now time.Time) {
	maps.DeleteFunc(m.byPeer, func(_ string, x mismatch) bool { return now.Sub(x.seen) > mismatchAge })
}

// incompatible returns the reason for each relay that this one cannot work with, by name.
func (ls *Links) incompatible() map[string]string {
	m := &ls.mismatches
	m.mu.Lock()
	defer m.mu.Unlock()
	m.expire(time.Now())
	reasons := make(map[string]string, len(m.byPeer))
	for peer, x := range m.byPeer {
		reasons[peer] = x.reason
	}
	return reasons
}

// checkCompatible returns an error that names the incompatible relays, if there are any. It keeps
// a starting relay from becoming ready, which halts a rollout. A ready relay stays ready: otherwise
// one wrong binary would take the whole cluster out of its load balancer.
func (ls *Links) checkCompatible() error {
	reasons := ls.incompatible()
	if len(reasons) == 0 {
		return nil
	}
	names := slices.Sorted(maps.Keys(reasons))
	return fmt.Errorf("joining the cluster: an incompatible release runs on %s: %s", abbreviate(names, 5), reasons[names[0]])
}

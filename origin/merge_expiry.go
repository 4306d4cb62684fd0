package origin

import (
	"context"
	"time"

	"freshet/origin/mergepatch"
)

// A withheld patch does not renew its key, which therefore expires. The state is then no longer partial,
// so it must not lack the key: the next patch is that of a new key. The pull learns of expiries by reading
// the state.

const (
	minExpiryPause = 100 * time.Millisecond // between two such reads of a topic
	expiryPauses   = 20                     // and so many times as long as the last one took
)

// forgetExpired drops the outdated bases whose keys have expired. If none is left then, it also releases
// the unknown keys that were withheld because of them.
func (p *pull) forgetExpired(ctx context.Context, topic string, t *baseTable) error {
	began := time.Now()
	if began.Before(t.expiryCheck) || p.source.keyTTL(topic) == 0 {
		return nil
	}
	states, err := p.states(ctx, []string{topic})
	if err != nil {
		return err
	}
	t.expiryCheck = began.Add(max(minExpiryPause, expiryPauses*time.Since(began)))
	if states[0].Partial { // a missing key may have been evicted
		return nil
	}
	held := states[0].values()
	for key := range t.Keys() {
		value, _ := t.Get(key)
		if _, isHeld := held[key]; value.Outdated && value.Data != nil && !isHeld {
			p.bases.set(t, key, base{})
		}
	}
	if states[0].Outdated > 0 || t.Judge("") != mergepatch.Reliable { // "" is no key, so it is unknown
		return nil
	}
	for key := range t.Keys() {
		if value, _ := t.Get(key); value.Outdated {
			p.bases.set(t, key, base{})
		}
	}
	return nil
}

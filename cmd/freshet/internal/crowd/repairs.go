//go:build linux

package crowd

import (
	"context"
	"net/url"
	"sync"
	"time"
)

// noteRepairs clears the mark of partial viewers without pulses, if their relay's state is complete by
// now. Their streams have had the repair, but only a pulse would say so.
func (r *run) noteRepairs(ctx context.Context) {
	inDoubt := map[string][]*viewer{} // by their relay's address
	for i := range r.viewers {
		v := &r.viewers[i]
		v.update(func(s *status) {
			if !s.hasPulses && !s.partialSince.IsZero() {
				inDoubt[s.relay] = append(inDoubt[s.relay], v)
			}
		})
	}
	var requests sync.WaitGroup
	for _, at := range r.relays.all() {
		requests.Go(func() {
			viewers := inDoubt[at.address]
			if len(viewers) == 0 || !r.hasCompleteState(ctx, at) {
				return
			}
			for _, v := range viewers {
				v.update(func(s *status) { s.partialSince = time.Time{} })
			}
		})
	}
	requests.Wait()
}

// hasCompleteState returns false if the relay does not respond.
func (r *run) hasCompleteState(ctx context.Context, at *relay) bool {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	transport, release, err := r.connect(ctx, at, 0, nil)
	if err != nil {
		return false
	}
	defer release()
	p, err := r.getPage(ctx, transport, at, url.Values{"format": {"json"}, "from": {"state"}, "limit": {"1"}})
	return err == nil && !p.Partial
}

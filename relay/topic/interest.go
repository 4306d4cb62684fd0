package topic

import (
	"net/netip"
	"slices"

	"freshet/relay/internal/interest"
	"freshet/ringbuf"
)

// A naming says which keys of a stream's filters its client has named. Only those are wanted: a
// prefix, or a grant without a filter, selects what is there.
type naming struct {
	all  bool            // it has named keys and no prefix, so all keys of the filters
	some *ringbuf.KeySet // otherwise those that it has named; nil = none

	claims     *interest.Claim
	generation uint32 // of the registry, when claims were made
}

// name takes the keys that a client asks for; nil = it has no filter.
func (n *naming) name(asked *ringbuf.KeySet) {
	n.all, n.some = false, nil
	if asked == nil {
		return
	}
	named := asked.Named()
	n.all = named == asked
	if !n.all && named.Len() > 0 {
		n.some = named
	}
}

// with returns the sets that a stream with these filters keeps in memory.
func (n *naming) with(fs filters) filters {
	if n.some == nil {
		return fs
	}
	return append(slices.Clip(fs), n.some)
}

// claim makes the keys wanted that the client has named and that its readers select.
func (n *naming) claim(registry *interest.Registry, client netip.Addr, readers []reader) {
	n.generation = registry.Generation()
	namesKeys := n.all || n.some != nil
	if n.generation == 0 || !namesKeys && n.claims == nil {
		return
	}
	n.claims = registry.Update(n.claims, client, func(yield func(string, *ringbuf.KeySet) bool) {
		for i := range readers {
			r := &readers[i]
			if !namesKeys || r.sub == nil || !registry.Counts(r.sub.topic.name) {
				continue
			}
			keys := r.filter.Set()
			if !n.all {
				keys = n.some.Intersect(keys)
			}
			if keys.Len() > 0 && !yield(r.sub.topic.name, keys) {
				return
			}
		}
	})
}

func (n *naming) release() {
	n.claims.Release()
	*n = naming{}
}

// claimKeys is called when the stream's filter, or the topics whose keys are counted, have changed.
func (s *Stream) claimKeys() { s.naming.claim(s.set.config.Interest, s.payer.client, s.readers) }

// claimIfDue makes the claims of a stream that is older than the counting of its topic's keys.
func (s *Stream) claimIfDue() {
	if s.wakeFilter != nil && s.naming.generation != s.set.config.Interest.Generation() {
		s.claimKeys()
	}
}

// WakeTopic wakes all streams of a topic.
func (s *Set) WakeTopic(name string) {
	if t := s.find(name); t != nil {
		t.audience.wake()
		s.release(t)
	}
}

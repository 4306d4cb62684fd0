package topic

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"freshet/origin/sse"
	"freshet/relay/clients"
	"freshet/relay/internal/fanout"
	"freshet/ringbuf"
)

// MaxKeys is the largest number of keys and prefixes in a filter.
const MaxKeys = ringbuf.MaxListedKeys

// Errors of a key filter.
var (
	ErrTooManyKeys  = ringbuf.ErrTooManyKeys
	ErrFilters      = errors.New("key filters take too much memory") // comes with clients.ErrFull or clients.ErrShare
	ErrLargeFilters = fmt.Errorf("large %w", ErrFilters)             // the same for Request.LargeFilters
)

// ParseKeys is ringbuf.ParseKeys.
func ParseKeys(lists []string) (*ringbuf.KeySet, error) { return ringbuf.ParseKeys(lists) }

// withoutKeys returns the keys and prefixes of all that added does not cover.
func withoutKeys(all, added *ringbuf.KeySet) *ringbuf.KeySet {
	covering := ringbuf.NewKeySet(nil, slices.Collect(added.Prefixes()))
	return ringbuf.NewKeySet(
		slices.DeleteFunc(slices.Collect(all.Keys()), func(key string) bool { return added.Has([]byte(key)) }),
		slices.DeleteFunc(slices.Collect(all.Prefixes()), func(prefix string) bool { return covering.Has([]byte(prefix + "\n")) }), // no key has a newline
	)
}

// FilterUnit is how many bytes of key filters count as one in Request.Filters: about 50 keys.
const FilterUnit = 2 << 10

// A filterCharge is what a stream's filter has taken of its client's shares.
type filterCharge struct {
	all, large holding
}

// A holding is what one stream has taken of a quota.
type holding struct {
	quota  *clients.Quota // nil = no limit
	holder *clients.Holder
	units  int
}

func (h *holding) resize(client netip.Addr, units int) error {
	switch {
	case h.quota == nil:
	case units > h.units:
		holder, err := h.quota.TakeMany(client, units-h.units)
		if err != nil {
			return err
		}
		h.holder = holder
	case units < h.units:
		h.quota.GiveMany(h.holder, h.units-units)
	}
	h.units = units
	return nil
}

// resize charges for the filters of a stream. After an error the charge is unchanged.
func (c *filterCharge) resize(client netip.Addr, fs filters) error {
	const perKey, perKeyAndTopic = 8, 24 // bytes, with the engine's index
	size := 0
	for i, keys := range fs {
		if keys == nil {
			continue
		}
		if size += keys.Len() * perKeyAndTopic; i == 0 || keys != fs[i-1] {
			size += keys.Len()*perKey + keys.Bytes()
		}
	}
	before, units := c.all.units, (size+FilterUnit-1)/FilterUnit
	if err := c.all.resize(client, units); err != nil {
		return fmt.Errorf("%w: %w", ErrFilters, err)
	}
	if err := c.large.resize(client, max(0, units-1)); err != nil {
		_ = c.all.resize(client, before) // only growth can fail
		return fmt.Errorf("%w: %w", ErrLargeFilters, err)
	}
	return nil
}

func (c *filterCharge) release() { _ = c.resize(netip.Addr{}, nil) }

func filterOf(keys *ringbuf.KeySet) *ringbuf.KeyFilter {
	if keys == nil {
		return nil
	}
	return keys.Filter()
}

// WakeFilter tells the engine which keys wake the stream; nil = every event.
func (s *Stream) WakeFilter() *fanout.Filter { return s.wakeFilter }

// SetKeys replaces the stream's filter; nil = none. For each topic the client gets the values of the
// added keys, then freshet.keys; the other keys miss nothing. Call it between two calls of Next,
// and have the engine read WakeFilter again. After an error, ErrFilters, the old filter stays.
// Request.Limits still apply.
func (s *Stream) SetKeys(keys *ringbuf.KeySet) error {
	// A message has no free constant: a connection can send many, and each replaces the last.
	fs, cost := narrow(keys, s.limits, len(s.readers))
	s.payer.meter.Charge(s.payer.client, freeCost/5+cost)
	renamed := s.naming
	renamed.name(keys)
	if err := s.charge.resize(s.payer.client, renamed.with(fs)); err != nil {
		return err
	}
	s.naming = renamed
	s.wakeFilter = fs.wakeFilter()
	s.usage.addKeys(fs)
	var adds bool
	var compared [2]*ringbuf.KeySet // mostly the same for all readers
	for i := range s.readers {
		if r, keys := &s.readers[i], fs.of(i); r.sub != nil {
			if r.filter != nil && compared != [2]*ringbuf.KeySet{keys, r.filter.Set()} {
				compared = [2]*ringbuf.KeySet{keys, r.filter.Set()}
				adds = keys == nil || withoutKeys(keys, r.filter.Set()).Len() > 0
				s.costly = s.costly || adds
			}
			s.payer.meter.Charge(s.payer.client, r.replaceFilter(filterOf(keys), adds))
		}
	}
	s.claimKeys()
	return nil
}

// replaceFilter returns its cost. adds says whether f selects a key that the old filter does not.
func (r *reader) replaceFilter(f *ringbuf.KeyFilter, adds bool) (cost time.Duration) {
	switch {
	case r.state != nil:
		r.state.known = nil // the client may lack values of its old keys, too
		r.restartState()
	case r.filter != nil:
		// The cursor of a quiet stream lags, and the history of the added keys is not wanted.
		if r.archive == nil {
			r.advance(r.nextSelected())
		}
		if adds {
			r.oweAdded(r.filter.Set())
		}
	}
	r.bases.forget(r)
	r.keysAck, cost = true, r.takeCost()
	r.setFilter(f)
	return cost
}

// nextSelected is skipOthers for a reader that may be catching up, and must then stay.
func (r *reader) nextSelected() ringbuf.Cursor {
	if at := r.skipOthers(r.ring, r.sub.cursor); r.catchup == nil && !r.isStale() {
		return at
	}
	return r.sub.cursor
}

func (r *reader) setFilter(f *ringbuf.KeyFilter) {
	if f != nil {
		r.sub.topic.audience.filtered.Add(1)
	}
	if r.filter != nil {
		r.sub.topic.audience.filtered.Add(-1)
	}
	r.filter = f
}

func (r *reader) readKeysAck(b *batch) readResult {
	if !r.sub.is(quiet) && !b.offerControl(r, sse.TypeKeys, about{r.sub.topic.name, r.isPartial()}, r.resumeID()) {
		return readFull
	}
	r.keysAck = false
	return readAgain
}

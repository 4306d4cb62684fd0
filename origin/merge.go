package origin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"freshet/origin/mergepatch"
	"freshet/origin/sse"
)

// Updates says what a keyed item means for its key. The zero value leaves that open: after a snapshot,
// the state keeps every event.
type Updates string

// The values of Source.Updates. With either, a poll removes keys only by a snapshot.
const (
	// UpdatesMerge takes a key's first item, its first after a gap, and those of a snapshot for whole
	// values, and the others for JSON merge patches. A Transform's items say that themselves.
	UpdatesMerge Updates = "merge"
	// UpdatesReplace takes all items for whole values.
	UpdatesReplace Updates = "replace"
)

func (s *Source) mergesAll() bool { return s.Updates == UpdatesMerge && s.Transform == nil }

const (
	maxBaseBytes  = 64 << 20
	tableOverhead = 128 // bytes counted for each topic
)

// bases caches the values to which a pull applies patches. What it lacks is read from the topics'
// state, so a successor needs nothing from its predecessor. That costs one request for each topic, at its
// first patch, and waits until this relay has caught up with the topic's owner. After five seconds, the
// feed reconnects instead.
type bases struct {
	merging bool // the feed has patches
	active  bool // values are cached: the feed has patches, or removals without data
	gapped  bool // for topics without a table; see baseTable.gapped

	tables  map[string]*baseTable
	touched map[string]bool // the topics that publishWithheld must look at
	bytes   int
	largest int // bytes of the largest state that was read
}

// A baseTable has the values of one topic.
type baseTable struct {
	mergepatch.Bases
	topic    string
	withheld withheldValues

	loaded bool // the state has no other keys
	gapped bool // the pull has seen a gap, and the table has all that came after it

	recheck time.Time // when recheckOutdated may read the state again
}

type base = mergepatch.Base

func (b *bases) table(topic string) *baseTable {
	t := b.tables[topic]
	if t == nil {
		if b.tables == nil {
			b.tables = map[string]*baseTable{}
		}
		t = &baseTable{topic: topic, gapped: b.gapped}
		b.tables[topic] = t
		b.bytes += len(topic) + tableOverhead
	}
	return t
}

// set caches a key's value.
func (b *bases) set(t *baseTable, key string, value base) {
	before := t.Bytes()
	t.Set(key, value)
	b.bytes += t.Bytes() - before
	if len(t.withheld.byKey) > 0 {
		if !value.Outdated {
			b.setWithheld(t, key, nil)
		}
		b.touch(t)
	}
}

// removed is called for each removal that is published.
func (b *bases) removed(topic, key string) {
	if t := b.tables[topic]; t != nil {
		b.set(t, key, base{})
	}
}

// forget drops a topic's table.
func (b *bases) forget(topic string) {
	if t := b.tables[topic]; t != nil {
		b.bytes -= len(topic) + tableOverhead + t.Bytes() + t.withheld.bytes
		delete(b.tables, topic)
	}
}

// gap outdates the values of a topic; "" = of all.
func (b *bases) gap(topic string) {
	switch {
	case !b.active:
	case topic == "":
		b.tables, b.bytes, b.gapped = nil, 0, true
	default:
		b.forget(topic)
		b.table(topic).gapped = true
	}
}

// restate says that a snapshot has listed all keys of a topic.
func (b *bases) restate(topic string, listed map[uint64]bool) {
	if !b.merging {
		return
	}
	t := b.table(topic)
	t.loaded, t.gapped, t.LostKeys = true, false, false
	for key := range t.Keys() {
		if !listed[hashKey(key)] {
			b.set(t, key, base{})
		}
	}
}

// load makes a topic's values the bases of its patches. The withheld keys stay outdated.
func (b *bases) load(topic string, values []sse.Event, withheld map[uint64]bool, isTruncated bool) {
	if !b.active {
		return
	}
	t, listed := b.table(topic), maps.Clone(withheld)
	for _, e := range values {
		b.set(t, e.Key, base{Data: e.Data})
		listed[hashKey(e.Key)] = true
	}
	if !isTruncated { // otherwise an unlisted key may have a value
		b.restate(topic, listed)
	}
}

// trim drops tables beyond the limit. Call it between messages.
func (b *bases) trim() {
	limit := max(maxBaseBytes, 2*b.largest)
	if b.bytes <= limit {
		return
	}
	b.gapped = false // from here on, the state says which values follow the gap
	for topic := range b.tables {
		if b.forget(topic); b.bytes <= limit/4*3 {
			break
		}
	}
}

// A merger turns patches into whole values.
type merger struct {
	source   *Source
	scope    *scope
	conn     *connState
	bases    *bases
	store    *stateReader
	repairer *repairer
	dedup    *deduplicator
	commits  *committer

	shared map[string]bool // by topic, whether another feed wrote to it at the last snapshot
}

// baseOf returns a key's value, from the topic's state if need be.
func (mg *merger) baseOf(ctx context.Context, topic, key string) (value base, found bool, err error) {
	b := mg.bases
	t := b.table(topic)
	value, found = t.Get(key)
	if value.Data == nil && t.Judge("") == mergepatch.Doubtful {
		if err := mg.recheckOutdated(ctx, t); err != nil {
			return value, false, err
		}
	}
	if found || t.loaded || t.gapped && mg.source.mergesAll() {
		return value, found, nil
	}
	if err := mg.commits.flush(ctx); err != nil {
		return value, false, err
	}
	state, err := mg.store.currentState(ctx, topic)
	if err != nil {
		return value, false, err
	}
	before := t.Bytes()
	t.loaded, t.LostKeys = true, state.Partial
	fresh := State{Events: state.Events[state.Outdated:]}.values()
	for key, e := range state.values() {
		if _, cached := t.Get(key); !cached {
			_, current := fresh[key]
			b.set(t, key, base{Data: append([]byte{}, e.Data...), Outdated: t.gapped || !current})
		}
	}
	b.largest = max(b.largest, t.Bytes()-before)
	value, found = t.Get(key)
	return value, found, nil
}

var errWithheld = errors.New("its value is older than a gap, or may have been lost")

// resolve turns a patch into its whole value, and gives a removal without data the last data. The
// output may become a loss, or be ignored.
func (mg *merger) resolve(ctx context.Context, o *Output) error {
	b, e := mg.bases, &o.Event
	bare := e.Remove && e.Data == nil && mg.source.Transform != nil
	b.merging = b.merging || o.Merge
	if b.active = b.active || b.merging || bare; e.Key != "" && (b.merging || mg.conn.anonymous) {
		// A replayed patch yields other bytes than the first time, and is published. If the events after
		// it were dropped as repeats, the key would end on that intermediate value.
		mg.dedup.repeats.Add(mg.scope.address(e), e) // only for recognize
		e.ID = ""
	}
	if !b.active || e.Key == "" {
		return nil
	}
	topic := mg.scope.address(e)
	if topic == "" {
		return nil
	}
	var old base
	isPatch := o.isPatch()
	if isPatch || bare {
		var err error
		if old, _, err = mg.baseOf(ctx, topic, e.Key); err != nil {
			return err
		}
	}
	t, firstIsWhole := b.table(topic), mg.source.mergesAll()
	verdict := t.Judge(e.Key)
	if o.Always {
		verdict = mergepatch.Reliable
	}
	switch {
	case bare:
		e.Data = old.Data
	case !isPatch:
	case verdict == mergepatch.Outdated, verdict == mergepatch.Lost, verdict == mergepatch.Doubtful && !firstIsWhole:
		if err := mg.repairer.noteWithheld(ctx, topic, e); err != nil {
			return err
		}
		mg.withhold(t, old, e)
		o.Kind, o.Err = OutputIgnored, fmt.Errorf("a patch for the key %q of %s is withheld: %w", e.Key, topic, errWithheld)
		return nil
	case old.Data != nil || !firstIsWhole:
		if !old.Object && !mergepatch.IsObject(old.Data) {
			old.Data = nil
		}
		e.Data = mergepatch.ApplyObjects(old.Data, e.Data)
		if mg.scope.vet(o) != OutputItem {
			return nil
		}
	}
	if e.Remove {
		b.set(t, e.Key, base{})
	} else {
		b.set(t, e.Key, base{Data: e.Data, Object: isPatch || o.Object})
	}
	return nil
}

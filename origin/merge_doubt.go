package origin

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"freshet/origin/mergepatch"
	"freshet/origin/sse"
)

// A doubtful value may lack fields, or have old ones. It is committed together with a gap for its key
// alone, so the state is partial until the key's next event.

// isBareChange reports whether an item would take the place of a snapshot's value that it only changes.
// Without Updates, subscribers apply such items themselves. But the state of a shared topic keeps only
// each key's newest event, so later subscribers lack the rest.
func (mg *merger) isBareChange(ctx context.Context, e *sse.Event) (bool, error) {
	s := mg.source
	setsKey := e.Key != "" && !e.Remove
	if !s.passesChanges() || !setsKey {
		return false, nil
	}
	topic := mg.scope.address(e)
	if topic == "" || s.optional.doubts == nil {
		return false, nil
	}
	shared, known := mg.shared[topic]
	if !known {
		shared = mg.noteSharing(ctx, topic)
	}
	if !shared || mg.conn.message.hasSnapshot {
		return false, nil
	}
	whole, _, err := mg.baseOf(ctx, topic, e.Key)
	return whole.Outdated || lacksMember(whole.Data, e.Data), err
}

// passesChanges reports whether the events after a snapshot may be increments, which the relay does not merge.
func (s *Source) passesChanges() bool {
	return s.Snapshot != "" && s.Updates == "" && s.Transform == nil
}

// noteSharing reports whether another feed writes to a topic, and remembers that for isBareChange.
func (mg *merger) noteSharing(ctx context.Context, topic string) bool {
	if mg.shared == nil || len(mg.shared) == maxNamed {
		mg.shared = map[string]bool{}
	}
	shared := mg.scope.shares(ctx, topic)
	mg.shared[topic] = shared
	mg.bases.active = mg.bases.active || shared
	return shared
}

// lacksMember reports whether a JSON object has a member, at any depth of objects, that another value lacks.
func lacksMember(whole, other []byte) bool {
	var wanted, given map[string]json.RawMessage
	if json.Unmarshal(whole, &wanted) != nil || json.Unmarshal(other, &given) != nil || given == nil {
		return false
	}
	for name, value := range wanted {
		if given[name] == nil || lacksMember(value, given[name]) {
			return true
		}
	}
	return false
}

// Withholding a patch is honest only while the state is partial, which it is for as long as it holds an
// outdated value. That can end in two ways while a key still lacks its whole value:
//
//	key_ttl removes the key          so withheld patches renew it, at most refreshesPerTTL times in that period
//	the state never had the key,     so the key is published at that moment
//	  and all other keys recover
//
// Both publish the withheld patches as a doubtful value.

const (
	minRecheckPause = 100 * time.Millisecond // between two reads of a topic by recheckOutdated
	recheckPauses   = 20                     // and so many times as long as the last one took

	withheldOverhead = 192 // bytes counted for each withheldValue, beside its texts
)

// A withheldValue is a key's last known value with its withheld patches.
type withheldValue struct {
	event     sse.Event
	published time.Time // zero = never
}

func (w *withheldValue) bytes() int {
	return len(w.event.Key) + len(w.event.Type) + cap(w.event.Data) + withheldOverhead
}

// withheldValues has those of one topic.
type withheldValues struct {
	byKey    map[string]*withheldValue
	due      map[string]bool // the keys that publishWithheld must publish
	released map[string]bool // the unsubscribed keys whose values were dropped
	bytes    int
}

// setWithheld replaces a key's withheld value; nil drops it.
func (b *bases) setWithheld(t *baseTable, key string, value *withheldValue) {
	all := &t.withheld
	before := all.bytes
	if old := all.byKey[key]; old != nil {
		all.bytes -= old.bytes()
	}
	if value == nil {
		delete(all.byKey, key)
		delete(all.due, key)
	} else {
		if all.byKey == nil {
			all.byKey, all.due = map[string]*withheldValue{}, map[string]bool{}
			all.released = map[string]bool{}
		}
		all.byKey[key] = value
		all.bytes += value.bytes()
	}
	b.bytes += all.bytes - before
}

// dropWithheldExcept drops the withheld patches of the keys that a feed no longer subscribes to. Their
// bases stay outdated while the gap lasts, or a patch after the next subscription would pass for a whole value.
func (b *bases) dropWithheldExcept(topic string, subscribed []string) {
	t := b.tables[topic]
	if t == nil || len(t.withheld.byKey)+len(t.withheld.released) == 0 {
		return
	}
	if !t.doubtsUnknownKeys() {
		b.forgetReleased(t)
	}
	released := t.withheld.released
	for key := range t.withheld.byKey {
		released[key] = true
	}
	for _, key := range subscribed {
		delete(released, key)
	}
	for key := range t.withheld.byKey {
		if released[key] {
			b.setWithheld(t, key, nil)
		}
	}
}

// forgetReleased makes the released keys new again. A key that the state lacks gets no removal, which would do that.
func (b *bases) forgetReleased(t *baseTable) {
	for key := range t.withheld.released {
		if old, _ := t.Get(key); old.Data == nil {
			b.removed(t.topic, key)
		}
	}
	clear(t.withheld.released)
}

// touch has publishWithheld look at a table.
func (b *bases) touch(t *baseTable) {
	if len(t.withheld.due) == 0 {
		return
	}
	if b.touched == nil {
		b.touched = map[string]bool{}
	}
	b.touched[t.topic] = true
}

// withhold keeps a patch that has no reliable base.
func (mg *merger) withhold(t *baseTable, old base, patch *sse.Event) {
	b, key := mg.bases, patch.Key
	b.set(t, key, base{Data: old.Data, Outdated: true, KeyOnly: old.KeyOnly})
	isTooLarge := old.Data == nil && mg.source.mergesAll() // or lost, and then the state stays partial
	if isTooLarge || mg.source.optional.doubts == nil {
		return
	}
	value := withheldValue{event: sse.Event{Data: old.Data}}
	if earlier := t.withheld.byKey[key]; earlier != nil {
		value = *earlier
	}
	data := mergepatch.Apply(value.event.Data, patch.Data)
	if len(patch.Type)+len(key)+len(data) > mg.source.MaxEvent {
		data = mergepatch.Apply(nil, patch.Data)
	}
	value.event = sse.Event{Type: patch.Type, Key: key, Data: data}
	b.setWithheld(t, key, &value)

	mayBeMissing := value.published.IsZero() && (old.Data == nil || old.KeyOnly)
	ttl := mg.source.keyTTL(t.topic)
	mayExpire := ttl > 0 && time.Since(value.published) >= ttl/refreshesPerTTL
	if (mayBeMissing || mayExpire) && !t.LostKeys { // else the state stays partial until a snapshot
		t.withheld.due[key] = true
		b.touch(t)
	}
}

// publishWithheld adds the withheld values that are due to the batch. Call it after each message.
func (mg *merger) publishWithheld(ctx context.Context) error {
	b := mg.bases
	if len(b.touched) == 0 {
		return nil
	}
	for topic := range b.touched {
		t := b.tables[topic]
		if t == nil || t.doubtsUnknownKeys() && mg.source.keyTTL(topic) == 0 {
			continue
		}
		for _, key := range slices.Sorted(maps.Keys(t.withheld.due)) {
			value := t.withheld.byKey[key]
			value.published = time.Now()
			mg.commits.add(topic, value.event)
			mg.commits.batch.doubt(topic, key)
			b.set(t, key, base{Data: value.event.Data, Outdated: true, KeyOnly: true})
		}
		clear(t.withheld.due)
	}
	clear(b.touched)
	if mg.source.can.Poll > 0 { // the next response is compared with the state
		return mg.commits.flush(ctx)
	}
	return nil
}

// doubtsUnknownKeys reports whether the state is partial for a reason that may concern any key.
func (t *baseTable) doubtsUnknownKeys() bool {
	return t.Judge("") != mergepatch.Reliable // "" is no key, so it is unknown
}

// recheckOutdated finds the outdated values that have expired, or that another writer has replaced. The
// state is no longer partial for them, so they must not keep unknown keys withheld.
func (mg *merger) recheckOutdated(ctx context.Context, t *baseTable) error {
	began := time.Now()
	if began.Before(t.recheck) {
		return nil
	}
	states, err := mg.store.states(ctx, []string{t.topic})
	if err != nil {
		return err
	}
	t.recheck = began.Add(max(minRecheckPause, recheckPauses*time.Since(began)))
	if states[0].Partial { // a missing key may have been evicted
		return nil
	}
	held := states[0].values()
	for key := range t.Keys() {
		value, _ := t.Get(key)
		if value.Outdated && value.Data != nil && !bytes.Equal(held[key].Data, value.Data) {
			value.KeyOnly = true
			mg.bases.set(t, key, value)
		}
	}
	return nil
}

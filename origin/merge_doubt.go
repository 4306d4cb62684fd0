package origin

import (
	"context"
	"encoding/json"

	"freshet/origin/sse"
)

// A doubtful value may lack fields, or have old ones. It is committed together with a gap for its key
// alone, so the state is partial until the key's next event.

// doubt marks a key's newest value in the batch.
func (b *batch) doubt(topic, key string) {
	i, ok := b.index[topic]
	if !ok {
		return
	}
	g := &b.groups[i]
	if g.doubts == nil {
		g.doubts = map[string]bool{}
	}
	g.doubts[key] = true
}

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

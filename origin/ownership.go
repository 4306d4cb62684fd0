package origin

import (
	"context"
	"slices"

	"freshet/origin/sse"
)

// Several feeds may write to one topic, typically because a provider limits the symbols of a connection.
// A feed's snapshot or poll is then the whole state only of its own keys: those that its Mapper could
// have produced, or with Source.SharedKeys, those that the pull has published or listed.
//
// A successor does not know the keys of its predecessor, so it cannot remove one that has vanished
// meanwhile. A gap marks all keys as outdated instead, until their feeds publish them again.
//
// The state of a shared topic keeps only each key's newest event, also after a snapshot. Without
// Source.Updates that event may be an increment. So it is followed by a gap for its key if it lacks a
// member of the key's last whole JSON object, or if that object is older than a gap.

// maxOwnKeys bounds ownKeys to about 40 MB.
const maxOwnKeys = 1_000_000

// ownKeys is what a pull with Source.SharedKeys knows about its keys.
type ownKeys struct {
	keys       map[ownKey]bool
	overflowed bool // keys were forgotten

	// The feed's keys that the pull does not know precede a gap: in all topics, or in these.
	allMarked bool
	marked    map[string]bool
}

// An ownKey is the hashes of a topic and a key.
type ownKey [2]uint64

func (o *ownKeys) has(topic, key string) bool { return o.keys[ownKey{hashKey(topic), hashKey(key)}] }

// An ownership tells the feed's keys in a shared topic from those of other feeds.
type ownership struct {
	source   *Source
	position *position
	gaps     *gapWriter

	own ownKeys
}

// claim is called with an item that the feed has published or listed.
func (ow *ownership) claim(topic string, e *sse.Event) {
	if !ow.source.SharedKeys || e.Key == "" {
		return
	}
	if len(ow.own.keys) == maxOwnKeys {
		ow.own = ownKeys{overflowed: true}
	}
	if ow.own.keys == nil {
		ow.own.keys = map[ownKey]bool{}
	}
	key := ownKey{hashKey(topic), hashKey(e.Key)}
	if e.Remove {
		delete(ow.own.keys, key)
	} else {
		ow.own.keys[key] = true
	}
}

func (ow *ownership) setAllMarked(isMarked bool) { ow.own.allMarked = isMarked }

// isForeign reports whether a value in a shared topic may be another feed's.
func (ow *ownership) isForeign(topic string, e sse.Event) bool {
	if ow.source.SharedKeys {
		return !ow.own.has(topic, e.Key)
	}
	return !ow.source.produces(topic, e)
}

// markUnknown commits a gap if a shared topic may have current values of the feed that the pull does
// not know. Call it before a snapshot, whose items are claimed.
func (ow *ownership) markUnknown(ctx context.Context, topic string, state State) (gapped bool, err error) {
	o := &ow.own
	mayHaveUnknown := ow.source.SharedKeys && (ow.position.inherited || o.overflowed)
	if !mayHaveUnknown || o.allMarked || o.marked[topic] {
		return false, nil
	}
	current := State{Events: state.Events[state.Outdated:]}.values()
	for key := range current {
		gapped = gapped || key != "" && !o.has(topic, key)
	}
	if gapped {
		ow.gaps.losses.noteEvent(topic) // other feeds have written since
		if err := ow.gaps.gap(ctx, topic, ow.position.holeHere(gapRestart)); err != nil {
			return false, err
		}
	}
	if o.marked == nil || len(o.marked) == maxNamed {
		o.marked = map[string]bool{}
	}
	o.marked[topic] = true
	return gapped, nil
}

// hasForeignKeys reports whether the state of a shared topic may have another feed's keys.
func (ow *ownership) hasForeignKeys(topic string, state State) bool {
	return slices.ContainsFunc(state.Events, func(e sse.Event) bool {
		return e.Key != "" && !e.Remove && ow.isForeign(topic, e)
	})
}

// produces reports whether the feed could have published an event. A Transform could have published any.
func (s *Source) produces(topic string, e sse.Event) bool {
	return s.Mapper == nil || s.Mapper.Produces(topic, e)
}

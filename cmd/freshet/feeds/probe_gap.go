package feeds

import (
	"cmp"
	"context"
	"hash/fnv"
	"slices"
	"time"

	"freshet/origin"
	"freshet/origin/sse"
)

// A poll's origin may hand out each change only once. What it has served to a probe is then lost. So a probe
// notes the items that it discards. A topic gets a gap if one of its items was a change, and the next
// response does not list its key again.
// An unconditional gap would never end for the keys that have left a full list.
//
// That response goes to the relay that has asked for the probe, or to the one that has made it. Both keep the items.

const (
	maxDiscarded = 256 // items; beyond that, the first ones stand for the rest
	// discardedFor is how long a relay keeps the items of its own probe, in case it takes over the feed.
	discardedFor = 30 * time.Second
)

// discarded has what probes have read.
type discarded []itemDigest

// An itemDigest travels between relays, so digestOf must not change.
type itemDigest struct {
	Topic string `json:"topic,omitempty"` // "" = the feed's only topic
	Key   uint64 `json:"key"`             // hash of the key, or of the type if there is none
	Value uint64 `json:"value,omitempty"` // hash of the data; 0 = a removal
}

func digestOf(e sse.Event) itemDigest {
	d := itemDigest{Topic: e.Topic, Key: hashOf([]byte(cmp.Or(e.Key, "\n"+e.Type)))}
	if !e.Remove {
		d.Value = hashOf(e.Data)
	}
	return d
}

func hashOf(data []byte) uint64 {
	hash := fnv.New64a()
	hash.Write(data)
	return hash.Sum64()
}

func (d itemDigest) hasKeyOf(other itemDigest) bool {
	return d.Key == other.Key && d.Topic == other.Topic
}

// digestsOf treats the start of a snapshot as an item without a key.
func digestsOf(response []origin.Output) (all []itemDigest) {
	for _, o := range response {
		if o.Kind == origin.OutputItem || o.Kind == origin.OutputSnapshot {
			all = append(all, digestOf(o.Event))
		}
	}
	return all
}

// SettleGap is an optional method of origin.Log.
func (s *probeSink) SettleGap(_ context.Context, response []origin.Output, _ func(string) error) error {
	for _, item := range digestsOf(response) {
		s.discarded = slices.DeleteFunc(s.discarded, item.hasKeyOf)
		if len(s.discarded) < maxDiscarded {
			s.discarded = append(s.discarded, item)
		}
	}
	return nil
}

// needsGapAfterProbe reports whether a lost response must be marked. A stream gets its gap when it reconnects.
func needsGapAfterProbe(source *origin.Source, from origin.Place) bool {
	_, isPoll := source.Transport.(origin.HTTPPoll)
	if !isPoll || source.Updates == "" || from.Cursor != "" {
		return false
	}
	// After a gap, all keys' patches need a whole value first, which a poll cannot ask for.
	merges := source.Updates == origin.UpdatesMerge
	if source.Transform != nil {
		merges, _ = source.Transform.Uses()
	}
	return !merges
}

// takeDiscarded returns what a pull that begins now must find again. p has ended, or is nil.
func (p *probeRun) takeDiscarded() discarded {
	if p == nil || p.isTaken || time.Since(p.endedAt) > discardedFor {
		return nil
	}
	p.isTaken = true
	return p.result.Discarded
}

// SettleGap is an optional method of origin.Log.
func (f *steadyFeed) SettleGap(ctx context.Context, response []origin.Output, commit func(topic string) error) error {
	if len(f.discarded) == 0 {
		return nil
	}
	for _, topic := range f.topicsWithLosses(ctx, digestsOf(response)) {
		if err := commit(topic); err != nil {
			return err
		}
	}
	f.discarded = nil
	return nil
}

// topicsWithLosses returns the topics that have lost an item: a probe discarded it, the topic lacks it, and
// the origin has not listed it again. The topic "" stands for all topics of the feed.
func (f *steadyFeed) topicsWithLosses(ctx context.Context, listed []itemDigest) (topics []string) {
	source := f.pulled.Load()
	missing := map[string][]itemDigest{}
	for _, item := range f.discarded {
		if !slices.ContainsFunc(listed, item.hasKeyOf) {
			topic := cmp.Or(item.Topic, source.Topic)
			missing[topic] = append(missing[topic], item)
		}
	}
	all := []string{""}
	for topic, items := range missing {
		if topic == "" { // a snapshot of all topics
			return all
		}
		if _, err := sse.ParseTopic(topic); err != nil { // the feed would have dropped the items
			continue
		}
		state, err := source.Store.State(ctx, topic, "")
		if err != nil {
			return all
		}
		if hasItems(state, items) {
			continue
		}
		if len(f.discarded) >= maxDiscarded {
			return all
		}
		topics = append(topics, topic)
	}
	return topics
}

// hasItems reports whether each item is its key's value or, without a key, the newest event of its type.
func hasItems(state origin.State, items []itemDigest) bool {
	values := map[uint64]uint64{}
	for _, e := range state.Events {
		current := digestOf(e)
		values[current.Key] = current.Value
	}
	for e := range state.Log {
		if e.Key == "" {
			newest := digestOf(e)
			values[newest.Key] = newest.Value
		}
	}
	return !slices.ContainsFunc(items, func(item itemDigest) bool { return values[item.Key] != item.Value })
}

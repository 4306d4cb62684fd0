package origin

import (
	"context"
	"maps"
	"slices"
	"time"

	"freshet/origin/sse"
)

// A poll with Updates leaves the removal of keys to the topic's key_ttl. An item that it lists
// unchanged is still alive, so it is published again, at most refreshesPerTTL times in that period.

const refreshesPerTTL = 10

func (s *Source) keyTTL(topic string) time.Duration {
	if store := s.optional.expiry; store != nil {
		return store.KeyTTL(topic)
	}
	return 0
}

// A refreshRound has the keys of a topic that were published since a time.
type refreshRound struct {
	began time.Time
	keys  map[string]bool
}

// lastListed returns, by hashKey, the values of keys that may have expired since the origin last listed them.
// previous has the items of the previous poll. A successor takes the topic's log instead, in which an expiry
// has the key's last value.
func (p *pull) lastListed(topic string, previous map[uint64]sse.Event, state State) map[uint64]sse.Event {
	if p.source.Updates == "" || p.source.keyTTL(topic) == 0 {
		return nil
	}
	if p.polls.previous == nil {
		return byKeyHash(slices.Collect(state.Log))
	}
	listed := maps.Clone(previous)
	maps.DeleteFunc(listed, func(_ uint64, e sse.Event) bool { return e.Remove })
	return listed
}

// flushWithRefreshes commits a poll's changes, and then those of its other items that are due.
func (p *pull) flushWithRefreshes(ctx context.Context, items map[string][]sse.Event) error {
	due := map[string][]sse.Event{}
	for topic, listed := range items {
		if p.source.Updates != "" && len(listed) > 0 {
			due[topic] = p.dueForRefresh(topic, listed)
		}
	}
	err := p.out.commits.flush(ctx)
	if err == nil {
		for topic, events := range due {
			for _, e := range events {
				p.out.commits.add(topic, e)
			}
		}
		err = p.out.commits.flushRefreshes(ctx)
	}
	if err != nil {
		p.polls.rounds = nil
	}
	return err
}

// dueForRefresh returns the items that the batch lacks, and that were not published in the topic's
// current round. It counts them as published.
func (p *pull) dueForRefresh(topic string, items []sse.Event) (due []sse.Event) {
	ttl := p.source.keyTTL(topic)
	if ttl == 0 {
		return nil
	}
	round := p.polls.rounds[topic]
	if time.Since(round.began) >= ttl/refreshesPerTTL {
		round = refreshRound{time.Now(), map[string]bool{}}
	}
	if p.polls.rounds == nil {
		p.polls.rounds = map[string]refreshRound{}
	}
	p.polls.rounds[topic] = round
	if p.out.commits.batch.has(topic) {
		for _, e := range p.out.commits.batch.groups[p.out.commits.batch.index[topic]].events {
			round.keys[e.Key] = true
		}
	}
	last := make(map[string]int, len(items))
	for i, e := range items {
		last[e.Key] = i
	}
	for i, e := range items {
		if e.Key != "" && !e.Remove && last[e.Key] == i && !round.keys[e.Key] {
			round.keys[e.Key] = true
			due = append(due, e)
		}
	}
	return due
}

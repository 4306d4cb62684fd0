package origin

import (
	"context"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"

	"freshet/origin/internal/health"
	"freshet/origin/sse"
)

// Removals cannot precede their snapshot or share its commit: only the topic's owner knows whether
// the snapshot is a repeat, and a large commit is not atomic. But once it is committed, the state no
// longer says which keys have vanished. So they are written ahead to a Journal.
//
// Subscribers get a gap in place of removals if a vanished key's last event has left the log, or if a
// successor cannot know the keys: a template has no Journal, and a Journal takes maxSavedRemovals.

// A Journal keeps the Removals of an unfinished snapshot for the next Run, perhaps of another process.
type Journal interface {
	// SaveRemovals replaces the saved ones, and returns when they are durable. It must not retain r.
	SaveRemovals(ctx context.Context, r Removals) error
	// Removals returns those last saved. The caller does not modify them.
	Removals() Removals
}

// Removals are the keys that subscribers may still have to remove, by topic. They are hashed, so
// that their text does not outlive the erasure of a topic.
type Removals map[string][]uint64

const (
	maxSavedRemovals = 10_000
	anyTopic         = "" // in Removals: there were more than maxSavedRemovals
)

// hashKey is part of the stored format.
func hashKey(key string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(key))
	return h.Sum64()
}

// loadJournal takes over the removals of an earlier Run.
func (p *pull) loadJournal() {
	s := p.source
	if s.Journal != nil && s.Store != nil {
		p.journal = s.Journal
		maps.Copy(p.owed, s.Journal.Removals())
	}
}

// oweRemovals marks the keys that are missing from a snapshot for removal.
func (p *pull) oweRemovals(topic string, before State, listed map[uint64]bool) {
	keys := slices.Clone(p.owed[topic])
	for key := range before.values() {
		if key != "" {
			keys = append(keys, hashKey(key))
		}
	}
	keys = slices.DeleteFunc(keys, func(key uint64) bool { return listed[key] })
	slices.Sort(keys)
	p.setOwed(topic, slices.Compact(keys))
}

func (p *pull) setOwed(topic string, keys []uint64) {
	p.unsaved = p.unsaved || !slices.Equal(p.owed[topic], keys)
	if p.owed[topic] = keys; len(keys) == 0 {
		delete(p.owed, topic)
	}
}

func (p *pull) saveOwed(ctx context.Context) error {
	if p.journal == nil || !p.unsaved {
		return nil
	}
	saved, count := p.owed, 0
	for _, keys := range saved {
		count += len(keys)
	}
	if count > maxSavedRemovals {
		saved = Removals{anyTopic: {0}}
	}
	if err := p.journal.SaveRemovals(ctx, saved); err != nil {
		p.scope.health.Stalled(health.CommitFailed)
		return fmt.Errorf("record the removals of a snapshot: %w", err)
	}
	p.unsaved = false
	return nil
}

// resumeRemovals finishes a snapshot that a failed commit or a failover has interrupted. Keys that
// the state still has stay owed until the next snapshot, since this one may yet be committed.
func (p *pull) resumeRemovals(ctx context.Context) error {
	if p.owed[anyTopic] != nil {
		p.out.position.resumeEarlier()
		if err := p.out.gaps.gap(ctx, p.scope.topic, p.out.position.holeHere(gapRestart)); err != nil {
			return err
		}
		p.setOwed(anyTopic, nil)
	}
	topics := slices.Sorted(maps.Keys(p.owed))
	if err := p.removeOwed(ctx, topics, make([]State, len(topics))); err != nil {
		return err
	}
	return p.saveOwed(ctx)
}

// removeOwed commits a removal for each owed key that has left the state without one. Its data is
// from the earlier state or the log; if neither has the key, the topic gets a gap.
func (p *pull) removeOwed(ctx context.Context, topics []string, before []State) error {
	after, err := p.out.store.states(ctx, topics)
	if err != nil {
		return err
	}
	kept := Removals{}
	for i, topic := range topics {
		if len(p.owed[topic]) == 0 {
			continue
		}
		old, current := byKeyHash(before[i].Events), byKeyHash(after[i].Events)
		var logged map[uint64]sse.Event
		vanished, lost := map[string]sse.Event{}, false
		for _, key := range p.owed[topic] {
			if e, ok := current[key]; ok {
				if !e.Remove {
					kept[topic] = append(kept[topic], key)
				}
				continue
			}
			last, known := old[key]
			if !known {
				if logged == nil {
					logged = byKeyHash(slices.Collect(after[i].Log))
				}
				last, known = logged[key]
			}
			if lost = lost || !known; known && !last.Remove {
				vanished[last.Key] = last
			}
		}
		if lost {
			if err := p.out.gaps.gap(ctx, topic, p.out.position.holeHere(gapRestart)); err != nil {
				return err
			}
		}
		for _, key := range slices.Sorted(maps.Keys(vanished)) {
			p.out.commits.add(topic, removal(vanished[key]))
		}
	}
	if err := p.out.commits.flush(ctx); err != nil {
		return err
	}
	for _, topic := range topics {
		p.setOwed(topic, kept[topic])
	}
	return nil
}

// byKeyHash returns the newest event of each key, be it a value or a removal.
func byKeyHash(events []sse.Event) map[uint64]sse.Event {
	newest := make(map[uint64]sse.Event, len(events))
	for _, e := range events {
		newest[hashKey(e.Key)] = e
	}
	return newest
}

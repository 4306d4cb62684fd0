package origin

import (
	"context"
	"fmt"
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

// A remover commits the removals of the keys that a snapshot lacks.
type remover struct {
	source    *Source
	scope     *scope
	conn      *connState
	store     *stateReader
	position  *position
	gaps      *gapWriter
	ownership *ownership
	dedup     *deduplicator
	commits   *committer

	journal Journal // nil = none
	owed    Removals
	unsaved bool // owed may differ from the journal
}

// loadJournal takes over the removals of an earlier Run.
func (rm *remover) loadJournal() {
	s := rm.source
	if s.Journal != nil && s.Store != nil {
		rm.journal = s.Journal
		maps.Copy(rm.owed, s.Journal.Removals())
	}
}

// oweRemovals marks the keys that are missing from a snapshot for removal.
func (rm *remover) oweRemovals(topic string, before State, listed map[uint64]bool) {
	keys := slices.Clone(rm.owed[topic])
	for key := range before.values() {
		if key != "" {
			keys = append(keys, hashKey(key))
		}
	}
	keys = slices.DeleteFunc(keys, func(key uint64) bool { return listed[key] })
	slices.Sort(keys)
	rm.setOwed(topic, slices.Compact(keys))
}

func (rm *remover) setOwed(topic string, keys []uint64) {
	rm.unsaved = rm.unsaved || !slices.Equal(rm.owed[topic], keys)
	if rm.owed[topic] = keys; len(keys) == 0 {
		delete(rm.owed, topic)
	}
}

func (rm *remover) saveOwed(ctx context.Context) error {
	if rm.journal == nil || !rm.unsaved {
		return nil
	}
	saved, count := rm.owed, 0
	for _, keys := range saved {
		count += len(keys)
	}
	if count > maxSavedRemovals {
		saved = Removals{anyTopic: {0}}
	}
	if err := rm.journal.SaveRemovals(ctx, saved); err != nil {
		rm.scope.health.Stalled(health.CommitFailed)
		return fmt.Errorf("record the removals of a snapshot: %w", err)
	}
	rm.unsaved = false
	return nil
}

// resumeRemovals finishes a snapshot that a failed commit or a failover has interrupted. Keys that
// the state still has stay owed until the next snapshot, since this one may yet be committed.
func (rm *remover) resumeRemovals(ctx context.Context) error {
	if rm.owed[anyTopic] != nil {
		rm.position.resumeEarlier()
		if err := rm.gaps.gap(ctx, rm.scope.topic, rm.position.holeHere(gapRestart)); err != nil {
			return err
		}
		rm.setOwed(anyTopic, nil)
	}
	topics := slices.Sorted(maps.Keys(rm.owed))
	if err := rm.removeOwed(ctx, topics, make([]State, len(topics))); err != nil {
		return err
	}
	return rm.saveOwed(ctx)
}

// removeOwed commits a removal for each owed key that has left the state without one. Its data is
// from the earlier state or the log; if neither has the key, the topic gets a gap.
func (rm *remover) removeOwed(ctx context.Context, topics []string, before []State) error {
	after, err := rm.store.states(ctx, topics)
	if err != nil {
		return err
	}
	kept := Removals{}
	for i, topic := range topics {
		if len(rm.owed[topic]) == 0 {
			continue
		}
		old, current := byKeyHash(before[i].Events), byKeyHash(after[i].Events)
		var logged map[uint64]sse.Event
		vanished, lost := map[string]sse.Event{}, false
		for _, key := range rm.owed[topic] {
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
			if err := rm.gaps.gap(ctx, topic, rm.position.holeHere(gapRestart)); err != nil {
				return err
			}
		}
		for _, key := range slices.Sorted(maps.Keys(vanished)) {
			rm.commits.add(topic, removal(vanished[key]))
		}
	}
	if err := rm.commits.flush(ctx); err != nil {
		return err
	}
	for _, topic := range topics {
		rm.setOwed(topic, kept[topic])
	}
	return nil
}

// A listing is what a snapshot says about one topic.
type listing struct {
	keys     map[uint64]bool // hashed
	items    int
	withheld bool   // an item is not published
	witness  string // a key of the state whose item has an id: it shows whether the snapshot was a repeat

	shared bool // another feed writes to the topic

	// From before the snapshot.
	before map[string]sse.Event
	owed   []uint64
}

// removeUnlisted commits the removals of a snapshot. If it was dropped as a repeat, those are only the
// ones that it has owed since the first time: other keys are newer than it.
func (rm *remover) removeUnlisted(ctx context.Context, listings map[string]*listing) error {
	var doubtful []string
	for topic, l := range listings {
		if l.witness != "" && !slices.Equal(rm.owed[topic], l.owed) {
			doubtful = append(doubtful, topic)
		}
	}
	after, err := rm.store.states(ctx, doubtful)
	if err != nil {
		return err
	}
	for i, topic := range doubtful {
		l := listings[topic]
		if old, now := l.before[l.witness], after[i].values()[l.witness]; old.ID != "" && old.ID == now.ID && sameValue(old, now) {
			rm.setOwed(topic, l.owed)
		}
	}
	for topic, l := range listings {
		for _, key := range slices.Sorted(maps.Keys(l.before)) {
			if _, owed := slices.BinarySearch(rm.owed[topic], hashKey(key)); owed && key != "" && !l.keys[hashKey(key)] {
				rm.commits.add(topic, removal(l.before[key]))
			}
		}
		if l.items == 0 && !l.shared && rm.commits.batch.has(topic) {
			rm.commits.batch.restate(topic, Restatement{Empty: true})
		}
		// The snapshot may be a repeat that has not been recognised. What follows it must then be published again.
		rm.conn.anonymous = rm.conn.anonymous || l.witness == "" && rm.dedup.overlap.isOpen && rm.commits.batch.has(topic)
	}
	if err := rm.commits.flush(ctx); err != nil {
		return err
	}
	for topic := range listings {
		rm.setOwed(topic, nil)
	}
	return rm.saveOwed(ctx)
}

// ownPart returns the values of a shared topic that are the feed's.
func (rm *remover) ownPart(topic string, state State) State {
	var own []sse.Event
	for _, e := range state.values() {
		_, owed := slices.BinarySearch(rm.owed[topic], hashKey(e.Key)) // by an unfinished snapshot
		if owed || !rm.ownership.isForeign(topic, e) {
			own = append(own, e)
		}
	}
	state.Events, state.Outdated = own, 0
	return state
}

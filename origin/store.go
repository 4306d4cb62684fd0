package origin

import (
	"bytes"
	"context"
	"fmt"
	"hash/fnv"
	"hash/maphash"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"freshet/origin/internal/health"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

// A Store gives a Source access to the state of its topics, for polling and snapshots. Calls for
// different topics run concurrently.
//
// A Store that reads from a replica may have a method CurrentState like State, whose result also
// includes what other Sources have committed before. Patches are merged into that.
type Store interface {
	// State returns a topic's state. after is an id that the Sink has returned, or "": the state
	// includes that event, unless the log has lost it.
	State(ctx context.Context, topic, after string) (State, error)
	// Topics lists the topics with a prefix that have events, at any relay. With keyed, it lists
	// only those that have keys.
	Topics(ctx context.Context, prefix string, keyed bool) []string
	// Restate is like Sink.Append, for events that make the topic's state complete.
	Restate(ctx context.Context, topic string, events []sse.Event, r Restatement) (committed int, id string, err error)
}

// State is what a topic holds.
type State struct {
	Events   []sse.Event         // what a subscriber gets with from=state, in order
	Partial  bool                // keys were lost
	Outdated int                 // how many of Events precede a gap of the origin that concerns them; they come first
	MaxKeys  int                 // how many keys the topic keeps
	Log      iter.Seq[sse.Event] // all retained events, in order
}

// A Restatement says how the events of one commit make a state complete.
type Restatement struct {
	Snapshot bool // the first event replaces all before it
	Keys     int  // the last Keys events are all keys of the topic
	Empty    bool // the topic has no keys after the last event
}

// A stateReader reads the state of a pull's topics.
type stateReader struct {
	source *Source
	scope  *scope

	unread map[string]string // by topic, the id of the last commit since its state was read; nil = states are not read
}

// states reads the state of each topic, including what this pull has committed to it.
func (sr *stateReader) states(ctx context.Context, topics []string) ([]State, error) {
	if len(topics) == 0 { // the Source may have no Store
		return nil, nil
	}
	return sr.statesFrom(ctx, topics, sr.source.Store.State)
}

// currentState also includes what earlier pulls have committed. It may cost a request to another relay.
func (sr *stateReader) currentState(ctx context.Context, topic string) (State, error) {
	read := sr.source.Store.State
	if replica := sr.source.optional.replica; replica != nil {
		read = replica.CurrentState
	}
	states, err := sr.statesFrom(ctx, []string{topic}, read)
	if err != nil {
		return State{}, err
	}
	return states[0], nil
}

// currentStates asks each topic's owner, so it includes this pull's gaps too.
func (sr *stateReader) currentStates(ctx context.Context, topics []string) ([]State, error) {
	replica := sr.source.optional.replica
	if replica == nil || len(topics) == 0 {
		return sr.states(ctx, topics)
	}
	return sr.statesFrom(ctx, topics, func(ctx context.Context, topic, _ string) (State, error) {
		return replica.CurrentState(ctx, topic, "")
	})
}

func (sr *stateReader) statesFrom(ctx context.Context, topics []string, read func(context.Context, string, string) (State, error)) ([]State, error) {
	states, errs := make([]State, len(topics)), make([]error, len(topics))
	concurrently(len(topics), func(i int) {
		states[i], errs[i] = read(ctx, topics[i], sr.unread[topics[i]])
	})
	for i, topic := range topics {
		if errs[i] != nil {
			sr.scope.health.Stalled(health.CommitFailed)
			return nil, fmt.Errorf("read the state of %s: %w", topic, errs[i])
		}
		delete(sr.unread, topic)
	}
	return states, nil
}

// noteUnread takes the id of a commit, which the topic's next state must include.
func (sr *stateReader) noteUnread(topic, id string) {
	if sr.unread != nil && (len(sr.unread) < maxNamed || sr.unread[topic] != "") {
		sr.unread[topic] = id
	}
}

func (sr *stateReader) forgetUnread(topic string) { delete(sr.unread, topic) }

// concurrently calls do with 0 to n-1, in a bounded number of goroutines.
func concurrently(n int, do func(i int)) {
	const maxGoroutines = 4096 // each further round costs a commit's round trips
	var next atomic.Int64
	work := func() {
		for i := int(next.Add(1)); i <= n; i = int(next.Add(1)) {
			do(i - 1)
		}
	}
	var all sync.WaitGroup
	for range min(n, maxGoroutines) - 1 {
		all.Go(work)
	}
	work()
	all.Wait()
}

// removal returns the event that removes e's key, with its last data.
func removal(e sse.Event) sse.Event {
	return sse.Event{Type: e.Type, Key: e.Key, Data: e.Data, Remove: true}
}

// values returns the newest event of each key of the state; that of "" has no key.
func (s State) values() map[string]sse.Event {
	var newest ringbuf.Compaction[*sse.Event]
	for i := range s.Events {
		newest.Add([]byte(s.Events[i].Key), &s.Events[i])
	}
	values := make(map[string]sse.Event, len(s.Events))
	for e := range newest.All() {
		if !e.Remove && !e.Control() {
			values[e.Key] = *e
		}
	}
	return values
}

// withoutOutdated omits the items' values from before a gap. They are then published again, which
// makes the state complete.
func (s State) withoutOutdated(items []sse.Event) State {
	if s.Outdated > 0 {
		listed := State{Events: items}.values()
		kept := slices.DeleteFunc(slices.Clone(s.Events[:s.Outdated]), func(e sse.Event) bool {
			_, ok := listed[e.Key]
			return ok
		})
		s.Events, s.Outdated = append(kept, s.Events[s.Outdated:]...), len(kept)
	}
	return s
}

// without returns a state that lacks some events.
func (s State) without(isLeftOut func(sse.Event) bool) State {
	outdated := slices.DeleteFunc(slices.Clone(s.Events[:s.Outdated]), isLeftOut)
	newer := slices.DeleteFunc(slices.Clone(s.Events[s.Outdated:]), isLeftOut)
	s.Events, s.Outdated = append(outdated, newer...), len(outdated)
	return s
}

// hashKey is part of the stored format.
func hashKey(key string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(key))
	return h.Sum64()
}

// byKeyHash returns the newest event of each key, be it a value or a removal.
func byKeyHash(events []sse.Event) map[uint64]sse.Event {
	newest := make(map[uint64]sse.Event, len(events))
	for _, e := range events {
		newest[hashKey(e.Key)] = e
	}
	return newest
}

func sameValue(a, b sse.Event) bool {
	return a.Type == b.Type && (bytes.Equal(a.Data, b.Data) || bytes.Equal(wireForm(a), wireForm(b)))
}

// wireForm returns an event as a log keeps it, with normalised line ends.
func wireForm(e sse.Event) []byte {
	body, _ := e.AppendBody(nil) // the Sink refuses an event that cannot be encoded
	return body
}

var digestSeed = maphash.MakeSeed()

// digestOf is the same for data and for what a log makes of it, which has other line ends.
func digestOf(data []byte) uint64 {
	if bytes.IndexByte(data, '\r') >= 0 {
		data = bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n"))
		data = bytes.ReplaceAll(data, []byte("\r"), []byte("\n"))
	}
	return maphash.Bytes(digestSeed, data)
}

func (s *Source) keyTTL(topic string) time.Duration {
	if store := s.optional.expiry; store != nil {
		return store.KeyTTL(topic)
	}
	return 0
}

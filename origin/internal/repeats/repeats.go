// Package repeats remembers the last events of a feed, by their digests.
package repeats

import (
	"hash/maphash"
	"math"

	"freshet/origin/sse"
)

// Size is how many of the last events are remembered, to recognise repeats.
const Size = 8192

// finished is the run of a topic that has no more repeats.
const finished = math.MaxUint64

// A Memory recognises events that an origin sends again after a reconnect: they have the same id and the same bytes, and
// each topic's come in the same order. Bytes and order matter, since an origin that has restarted may count its ids from
// 1 again, and then new events have known ids.
type Memory struct {
	seed   maphash.Seed
	number map[uint64]uint64 // from an event's digest to its number, counted from 1
	ring   []uint64          // digests by number modulo its length
	count  uint64            // events so far
	run    map[string]uint64 // by topic, the number of the last event that was recognised on this connection

	logged map[uint64]struct{} // digests of events that only the log knew, on this connection; at most Size
}

// New returns an empty Memory.
func New() *Memory {
	return &Memory{seed: maphash.MakeSeed(), number: make(map[uint64]uint64)}
}

// Add remembers an event, if it has an id.
func (r *Memory) Add(topic string, e *sse.Event) {
	if e.ID == "" {
		return
	}
	digest := r.Digest(topic, e)
	r.count++
	if len(r.ring) < Size {
		r.ring = append(r.ring, digest)
	} else {
		place := (r.count - 1) % Size
		if old := r.ring[place]; r.number[old] == r.count-Size {
			delete(r.number, old)
		}
		r.ring[place] = digest
	}
	r.number[digest] = r.count
}

// Begin is called when a connection is made, before Known.
func (r *Memory) Begin() { r.run, r.logged = make(map[string]uint64), nil }

// Known reports whether the event is a repeat: whether it is remembered, and came after its topic's repeat before it. The
// order between topics does not count, since Add gets the events of a batch topic by topic. If the event is not
// remembered, Known calls held, which asks the log. It trusts that answer only once for each connection: if the event
// comes twice, the second one is new.
func (r *Memory) Known(topic string, e *sse.Event, held func() bool) bool {
	if e.ID == "" || r.run[topic] == finished {
		return false
	}
	digest := r.Digest(topic, e)
	if number := r.number[digest]; number > 0 {
		if number <= r.run[topic] {
			return false
		}
		r.run[topic] = number
		return true
	}
	if _, twice := r.logged[digest]; twice || len(r.logged) >= Size || !held() {
		return false
	}
	if r.logged == nil {
		r.logged = make(map[uint64]struct{})
	}
	r.logged[digest] = struct{}{}
	return true
}

// WouldKnow is like Known right after a reconnect, and changes nothing.
func (r *Memory) WouldKnow(topic string, e *sse.Event, held func() bool) bool {
	digest := r.Digest(topic, e)
	if number := r.number[digest]; number > 0 {
		return number > r.run[topic]
	}
	_, twice := r.logged[digest]
	return !twice && r.run[topic] != finished && held()
}

// IsEmpty reports whether no event is remembered.
func (r *Memory) IsEmpty() bool { return r.count == 0 }

// Finish says that a new event of the topic has come. On this connection, no repeats of the topic follow.
func (r *Memory) Finish(topic string) { r.run[topic] = finished }

// Has reports whether the event is remembered, in whatever order.
func (r *Memory) Has(topic string, e *sse.Event) bool {
	return e.ID != "" && r.number[r.Digest(topic, e)] > 0
}

// Digest covers the topic, the id and all that a subscriber gets.
func (r *Memory) Digest(topic string, e *sse.Event) uint64 {
	var h maphash.Hash
	h.SetSeed(r.seed)
	for _, s := range [...]string{topic, e.ID, e.Type, e.Key} {
		h.WriteString(s)
		h.WriteByte('\n') // in none of them
	}
	h.Write(e.Data)
	return h.Sum64()
}

package topic

import (
	"sync"
	"sync/atomic"
	"time"

	"freshet/relay/clients"
	"freshet/ringbuf"
)

// A topic is a name, a log, and the subscribers that follow it.
type topic struct {
	// static after construction
	set  *Set
	name string

	// guarded by the shard's mu
	users        int             // subscribers, requests, and Config.Logs; without users, the topic is forgotten
	kept         bool            // Config.Logs is one of the users
	linked       bool            // it is on the list of topics with events
	touched      int64           // when it was last used, in Unix nanoseconds; the order of the list
	newer, older *topic          // neighbours in the list of topics with events
	asker        *clients.Holder // the client that subscribed first; nil = somebody has published

	// mu is held while the log changes.
	mu      sync.Mutex
	loading *ringbuf.Ring // guarded by mu: the log while it is incomplete; nil = nothing has come yet
	trimmed uint64        // guarded by mu: Config.Logs was asked to evict up to this sequence

	// written under mu, read by anyone
	complete  atomic.Bool // all of the log is here, and subscribers read it
	log       atomic.Pointer[revision]
	visible   atomic.Uint64 // sequence of the newest event that Config.Logs has announced; see catchUp
	footprint atomic.Int64  // bytes that count towards Config.Memory
	ended     atomic.Bool
	erased    atomic.Bool // the topic has ended, and its events were deleted

	listed atomic.Int64 // commit time of the last event that has moved it in the list, in Unix seconds; see Set.appended
	end    departure    // ends the streams when the topic has ended

	audience audience
	catchups catchups
	logins   logins
}

// noLog is the log of a topic until its own is complete. No subscriber reads it.
var noLog = &revision{ring: ringbuf.New(ringbuf.Limits{}, ringbuf.Position{})}

func newTopic(s *Set, name string) *topic {
	t := &topic{set: s, name: name}
	t.log.Store(noLog)
	return t
}

// ring returns the log that new subscribers read.
func (t *topic) ring() *ringbuf.Ring { return t.log.Load().ring }

// events returns the ring with the topic's events, complete or not; nil = there is none. The caller holds t.mu.
func (t *topic) events() *ringbuf.Ring {
	if t.loading != nil {
		return t.loading
	}
	if log := t.log.Load(); log != noLog {
		return log.ring
	}
	return nil
}

// weigh counts the memory of the log after a change. The caller holds t.mu, and must call Set.limitMemory after
// unlocking it.
func (t *topic) weigh() {
	size := 0
	if ring := t.events(); ring != nil {
		size = ring.Footprint()
	}
	t.count(size)
}

func (t *topic) count(size int) {
	t.set.memory.Add(int64(size) - t.footprint.Swap(int64(size)))
}

// expire evicts the events that are older than the topic's rule allows.
func (t *topic) expire(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if ring := t.events(); ring != nil {
		t.trim(ring, t.firstFresh(ring, now).Seq())
		ring.Tidy()
		t.weigh()
	}
}

// evictHalf evicts the older half of the events. If they take little memory, it evicts all of them, and the state.
func (t *topic) evictHalf() {
	t.mu.Lock()
	defer t.mu.Unlock()
	const little = 16 << 10 // bytes
	ring := t.events()
	if ring == nil {
		return
	}
	size := t.footprint.Load()
	evicted, head := max(ring.Oldest().Seq(), t.trimmed), ring.Head().Seq
	if size < little || evicted >= head {
		t.trimmed = head
		t.set.config.Logs.Trim(t.logName(), ringbuf.Everything)
		t.count(0)
	} else {
		t.trim(ring, head-(head-evicted)/2)
		t.count(int(size / 2)) // until LogTrimmed
	}
}

// trim asks Config.Logs to evict the events up to a sequence. The caller holds t.mu.
func (t *topic) trim(ring *ringbuf.Ring, upTo uint64) {
	if upTo > max(ring.Oldest().Seq(), t.trimmed) {
		t.trimmed = upTo
		t.set.config.Logs.Trim(t.logName(), upTo)
	}
}

// isEmpty reports whether the topic has no events and no state, except those that are being evicted.
func (t *topic) isEmpty() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	ring := t.events()
	return ring == nil || ring.Head().Seq <= max(ring.Oldest().Seq(), t.trimmed) && (t.footprint.Load() == 0 || ring.Keys() == 0)
}

// over returns ErrEnded or ErrErased if the topic has no more events for a client that begins there.
func (t *topic) over(from Start) error {
	switch {
	case t.erased.Load():
		return ErrErased
	case !t.ended.Load() || !from.hasAll():
		return nil
	case from.After == "":
		return ErrEnded
	}
	ring := t.ring()
	if at, found := ring.Find(from.After); found == ringbuf.Known && ring.Lag(at) == 0 {
		return ErrEnded
	}
	return nil
}

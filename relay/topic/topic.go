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
	users int32           // subscribers, requests, and Config.Logs; without users, the topic is forgotten
	kept  bool            // Config.Logs is one of the users
	asker *clients.Holder // the client that subscribed first; nil = somebody has published

	// mu is held while the log changes.
	mu      sync.Mutex
	loading *ringbuf.Ring // guarded by mu: the log while it is incomplete; nil = nothing has come yet
	weight  *weight       // guarded by mu; nil = Config.Logs evicts on its own

	// written under mu, read by anyone
	log      atomic.Pointer[revision]
	visible  atomic.Uint64 // sequence of the newest event that Config.Logs has announced; see catchUp
	complete atomic.Bool   // all of the log is here, and subscribers read it
	ended    atomic.Bool
	erased   atomic.Bool // the topic has ended, and its events were deleted

	lacksOlder      atomic.Bool  // see Set.LogLacksOlder
	isDeferred      atomic.Bool  // see Set.LogDeferred
	uncompressed    atomic.Bool  // see Set.LogUncompressed
	upstreamTimeout atomic.Int64 // see Set.LogEventTimeout

	published atomic.Bool // it has had an event; see Set.notePublished
	watched   atomic.Bool // its log is open; written under audience.mu
	end       departure   // ends the streams when the topic has ended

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

// expire evicts the events that are older than the topic's rule allows.
func (t *topic) expire(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if ring := t.events(); ring != nil {
		if fresh := t.firstFresh(ring, now).Seq(); fresh > ring.Oldest().Seq() {
			t.set.config.Logs.Trim(t.logName(), fresh)
		}
		ring.Tidy()
		t.weigh()
	}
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

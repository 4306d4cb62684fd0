package topic

import (
	"context"
	"hash/maphash"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"freshet/origin/sse"
	"freshet/relay/clients"
	"freshet/relay/internal/interest"
	"freshet/relay/internal/spread"
	"freshet/ringbuf"
)

// Config configures a Set. Every field must be set, unless its comment says what zero means.
type Config struct {
	Logs     Logs
	Upstream Upstream // nil = topics have none
	Archive  Archive  // nil = there are no events from before the topics' logs

	Topics       int           // how many topics there can be, including idle ones
	AddressShare float64       // the largest part of Topics to which one client can subscribe before anybody has published to them
	Memory       int           // bytes of events of all topics
	Age          time.Duration // older events are evicted
	Coalesce     time.Duration // how long a wake-up can be delayed, so that more events share it; 0 = not at all
	EndOver      time.Duration // the streams of an ended topic end one after the other, over at most this time
	Pulse        time.Duration // between two pulses of a stream that asks for them; 0 = there are none
	LeastRetry   time.Duration // the shortest result of Retry, which streams with pulses state

	// Retry returns how long a client should wait before it reconnects. Each call returns another random time.
	Retry func() time.Duration
	// Left is called when a subscriber's stream has ended, with its Client.Holder.
	Left func(*clients.Holder)
	// NeedsLogin reports whether Public is no Login for a topic; nil = it always is. It must not block. Call
	// Set.CheckLogins when its results change.
	NeedsLogin func(topic string) bool
	// Uncompressed reports whether a topic is sent without gzip and deltas, given that of a mirror's upstream;
	// nil = none is. It must not block.
	Uncompressed func(topic string, upstream bool) bool
	// Interest counts the keys that streams and pages name; nil = nothing does.
	Interest *interest.Registry
	// Deflater compresses events for clients that accept gzip.
	Deflater *ringbuf.Deflater

	Log     *slog.Logger
	Metrics prometheus.Registerer
}

// A Set has all topics that a relay knows. It finds them by name, and limits their number and the memory of their
// events.
//
//	name ─▶ shard ─▶ topic       it is forgotten when it has no user left
type Set struct {
	// static after construction
	config  Config
	logs    optionalLogs // of config.Logs
	metrics *metrics
	seed    maphash.Seed

	asked  *clients.Quota // topics with subscribers to which nobody has ever published
	known  atomic.Int64   // all others
	shards [shardCount]shard

	rules   atomic.Pointer[ringbuf.Rules] // nil = Retain was not called
	trimmer trimmer
	copies  budget      // for the unsent parts of events; see stream.go
	shared  sharedTexts // within copies
	deltas  budget      // see differ

	lateText        *rate.Limiter // in bytes; see lateTextPerSecond
	silenceWarnings *rate.Limiter // in log lines

	archives      archives
	snapshots     snapshots
	sources       sources
	alarms        segmentAlarms
	ticker        proofTicker
	drainDeadline atomic.Pointer[time.Time] // nil = Drain was not called
	drain         departure                 // of all subscribers
	moves         moves                     // takes the place of drain for those that move, once that is for everybody
	running       context.Context           // ends with Run
	stop          context.CancelFunc
	background    sync.WaitGroup // goroutines
}

const shardCount = 64

type shard struct {
	// mu guards the map, and some fields of each topic. Take no other lock while holding it.
	mu     sync.Mutex
	byName map[string]*topic
}

// Copies of events take at most 1/copiesShare of Config.Memory, in addition to it.
const copiesShare = 8

// New returns a Set without topics. It starts no goroutine.
func New(c Config) *Set {
	s := &Set{
		config:   c,
		logs:     optionalsOf(c.Logs),
		seed:     maphash.MakeSeed(),
		asked:    clients.NewQuota(c.Topics, c.AddressShare),
		copies:   budget{most: int64(c.Memory) / copiesShare},
		lateText: rate.NewLimiter(lateTextPerSecond, lateTextPerSecond),
		deltas:   budget{most: int64(c.Memory) / deltasShare},
		archives: newArchives(&c),
		sources:  sources{began: time.Now()},

		silenceWarnings: newSilenceWarnings(),
	}
	for i := range s.shards {
		s.shards[i].byName = make(map[string]*topic)
	}
	s.running, s.stop = context.WithCancel(context.Background())
	s.metrics = newMetrics(s)
	s.registerStateMetrics()
	s.registerSourceMetrics()
	return s
}

// expireEvery is how often old events are evicted. When a subscriber comes, its topic's old events are evicted at once.
const expireEvery = 10 * time.Second

// Run evicts old events until ctx ends. Then it stops following upstreams, and returns
// when all goroutines of the Set have ended.
func (s *Set) Run(ctx context.Context) {
	tick := time.NewTicker(expireEvery)
	defer tick.Stop()
	for ctx.Err() == nil {
		select {
		case now := <-tick.C:
			s.expire(now)
		case <-ctx.Done():
		}
	}
	s.stop()
	s.background.Wait()
}

// Drain ends all streams, one after the other. It takes a millisecond for each subscriber, but at most most, and
// returns after the last one was woken. A segment that ends within most is left to end by itself. Clients that
// move keep their streams for longer, also within most.
func (s *Set) Drain(subscribers int, most time.Duration) {
	deadline := time.Now().Add(most)
	s.drainDeadline.Store(&deadline)
	s.beginMoves(subscribers, most)
	s.drain.run(subscribers, most, s.wake, nil)
}

// Release ends a share of all streams, at most an eighth. Calls must not overlap. After Drain it does nothing.
func (s *Set) Release(share float64) {
	if s.drain.release(share) {
		s.wake()
	}
}

// HasPulses reports whether streams can ask for pulses.
func (s *Set) HasPulses() bool { return s.config.Pulse > 0 }

// Len returns how many topics there are.
func (s *Set) Len() int { return int(s.known.Load()) + s.asked.Taken() }

// SetAddressShare changes Config.AddressShare.
func (s *Set) SetAddressShare(share float64) { s.asked.Resize(s.config.Topics, share) }

// MostAsked returns to how many topics without a publisher one client can subscribe.
func (s *Set) MostAsked() int { return s.asked.Each() }

func (s *Set) shard(name string) *shard {
	return &s.shards[maphash.String(s.seed, name)%shardCount]
}

// acquire finds or creates a topic for a subscriber, which must release it. The name must be valid. The error is
// clients.ErrFull or clients.ErrShare. Topics to which nobody has published are counted separately, for the client that
// asked first. So a client that invents names takes no topics from others.
func (s *Set) acquire(name string, client netip.Addr) (*topic, error) {
	sh := s.shard(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	t := sh.byName[name]
	if t == nil {
		asker, err := s.asked.Take(client)
		if err != nil {
			return nil, err
		}
		t = newTopic(s, name)
		t.asker = asker
		sh.byName[name] = t
	}
	t.users++
	return t, nil
}

// notePublished stops counting a topic for the client that asked for it, once it has an event.
func (s *Set) notePublished(t *topic) {
	if t.published.Load() || t.visible.Load() == 0 {
		return
	}
	sh := s.shard(t.name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if t.published.Store(true); t.asker != nil {
		s.asked.Give(t.asker)
		s.known.Add(1)
		t.asker = nil
	}
}

// find returns a topic if it exists, else nil. The caller must release it.
func (s *Set) find(name string) *topic {
	sh := s.shard(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	t := sh.byName[name]
	if t != nil {
		t.users++
	}
	return t
}

// retain counts one more user of a topic that the caller already uses.
func (s *Set) retain(t *topic) {
	sh := s.shard(t.name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	t.users++
}

// release undoes acquire, find or retain.
func (s *Set) release(t *topic) {
	sh := s.shard(t.name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	s.drop(sh, t)
}

// keep finds or creates a topic whose log Config.Logs keeps here. Config.Logs counts as one user until unkeep, and
// limits how many such topics there are.
func (s *Set) keep(log string) *topic {
	name := sse.TopicOfLog(log)
	sh := s.shard(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	t := sh.byName[name]
	if t == nil {
		s.known.Add(1)
		t = newTopic(s, name)
		sh.byName[name] = t
	}
	if !t.kept {
		t.kept = true
		t.users++
	}
	return t
}

// kept returns a topic whose log Config.Logs keeps here, or nil.
func (s *Set) kept(log string) *topic {
	name := sse.TopicOfLog(log)
	sh := s.shard(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if t := sh.byName[name]; t != nil && t.kept {
		return t
	}
	return nil
}

func (s *Set) unkeep(t *topic) {
	sh := s.shard(t.name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	t.kept = false
	s.drop(sh, t)
}

// drop counts one user less, and forgets a topic without users. The caller holds sh.mu.
func (s *Set) drop(sh *shard, t *topic) {
	if t.users--; t.users > 0 {
		return
	}
	delete(sh.byName, t.name)
	if t.asker != nil {
		s.asked.Give(t.asker)
	} else {
		s.known.Add(-1)
	}
}

// all returns the topics. Any of them can be forgotten meanwhile.
func (s *Set) all() []*topic {
	found := make([]*topic, 0, s.Len())
	for i := range s.shards {
		sh := &s.shards[i]
		sh.mu.Lock()
		for _, t := range sh.byName {
			found = append(found, t)
		}
		sh.mu.Unlock()
	}
	return found
}

// each calls do with every topic, without holding a lock.
func (s *Set) each(do func(*topic)) {
	for _, t := range s.all() {
		do(t)
	}
}

// eachInSteps is each for periodic work. It takes up to spread.Longest longer.
func (s *Set) eachInSteps(do func(*topic)) {
	for t := range spread.Values(s.all()) {
		do(t)
	}
}

// wake wakes all subscribers.
func (s *Set) wake() { s.each(func(t *topic) { t.audience.wake() }) }

// Package mirror makes a relay a read-only copy of other relays, which it only dials.
//
//	upstream ── control stream ──▶ control     which upstream is up; revocations
//	         ── a stream a topic ─▶ pull ─▶ replica ─▶ ring ─▶ topic.Set ─▶ subscribers
//	         ◀─ route queries ───── resume     for ids whose meaning only the cluster knows
//	         ◀─ reports ─────────── report     the keys that viewers want, if the upstream counts them
//
// A [Mirror] is a relay's Logs and Upstream. A replica is a ring with the positions, ids, commit
// times and limits of the original, so the relay serves it like any other log. It exists while its
// topic has subscribers, and for Config.Linger after that. Then it is dropped, because it would
// miss an erasure. During an outage it is kept. The upstream's pulses say up to when it is current.
//
// With the default pulse, viewers are therefore marked at most 4.25 s after an upstream hangs, and
// 8 s after it is cut off from the topic's owner, through any number of tiers. If the upstream sends
// no pulses, the mirror sends its own, which show only that it is connected. With pulses turned
// off, it neither asks for them nor sends any.
//
// While an upstream reports a topic's source as down, the mirror tries another upstream every 10 s,
// unless a rule's event_timeout is the cause. The cluster's commit times decide topics.age, and where a
// topic's first viewer begins, so the mirror's clock must agree with the cluster's. A topic whose state
// does not fit in memory is refused with a 503 that names limits.memory.
//
// A topic's first viewer waits only for the state, and the older events follow (backfill.go). A mirror that
// falls behind the upstream's log gets a new copy. If the log outruns that too, the upstream ends it with
// the state at its head, so the mirror skips and never freezes. It does the same for a mirror that is 15 s
// behind within the log, and does not gain (lag.go reports all this).
//
// Of a log larger than half of the memory, a replica copies the state and the newest events. A state
// that has lost keys to eviction is copied again once there is room (memory.go). A viewer that has the
// partial state gets the missing keys only when they change, or with its next initial state.
//
// Run owns the goroutines: one for each control stream, one for each replica and backfill, one for the
// reports, and one for each id that is being resolved. Locks are taken in the order Mirror.mu, replica.mu, and then
// memory.ranking or those of the Set.
package mirror

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"freshet/relay"
	"freshet/relay/clients"
	"freshet/relay/topic"
	"freshet/ringbuf"
)

// Config configures a Mirror. Every field must be set, unless its comment says what zero means.
type Config struct {
	Of  []string    // base URLs of relays of one cluster, or of its mirrors
	TLS *tls.Config // nil = the system's roots

	// Dial connects to an upstream; nil = TCP.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	MaxPulls int           // topics that are replicated at once
	Linger   time.Duration // how long a topic is pulled after its last subscriber has left
	Forget   time.Duration // how long such a topic is kept during an outage

	Log     *slog.Logger
	Metrics prometheus.Registerer // nil = none
}

// A Mirror replicates topics on demand. Its relay needs Topics.Rules, without an Age: retention is
// the upstream's.
type Mirror struct {
	// static after Attach
	config    Config
	relay     *relay.Relay
	topics    *topic.Set
	upstreams []*upstream
	pulls     *clients.Quota
	metrics   metrics

	backfills chan struct{} // a semaphore
	lagLog    lagLog

	invited      chan struct{} // see inviteReport
	reportWarned time.Time     // owned by the goroutine of the reports

	pullsWithoutPulses sync.Map // from a log's name to its *pull, while that is connected

	token atomic.Pointer[token]
	control
	memory
	resumeLimits

	running    context.Context
	stop       context.CancelFunc // called under mu, so that no goroutine starts afterwards
	background sync.WaitGroup

	mu       sync.Mutex
	replicas map[string]*replica // by topic
	shares
}

// New returns a Mirror without a token. Call Attach before Run.
func New(c Config) *Mirror {
	m := &Mirror{config: c, replicas: map[string]*replica{}, pulls: clients.NewQuota(c.MaxPulls, clients.DefaultShare)}
	for _, url := range c.Of {
		m.upstreams = append(m.upstreams, newUpstream(url, c))
	}
	m.running, m.stop = context.WithCancel(context.Background())
	m.tried = make(chan struct{})
	m.invited = make(chan struct{}, 1)
	m.shares = shares{clients.DefaultShare, map[string]*shortage{}, map[netip.Addr]map[*replica]bool{}}
	m.backfills = make(chan struct{}, maxSlowBackfills)
	m.queries = make(chan struct{}, maxQueries)
	m.link.Store(&link{err: errors.New("no upstream has responded yet"), replaced: make(chan struct{})})
	m.SetToken("")
	m.registerMetrics()
	return m
}

// Attach connects the mirror to the relay whose Logs and Upstream it is.
func (m *Mirror) Attach(r *relay.Relay) { m.relay, m.topics = r, r.Topics() }

// A token is the mirror's bearer token, until it is replaced.
type token struct {
	text     string
	inUse    context.Context
	replace  context.CancelFunc
	rejected atomic.Bool // the latest pull with it got 401
}

// SetToken sets the bearer token; "" = none. Streams with another token reconnect.
func (m *Mirror) SetToken(text string) {
	if old := m.token.Load(); old != nil && old.text == text {
		return
	}
	t := &token{text: text}
	t.inUse, t.replace = context.WithCancel(m.running)
	if old := m.token.Swap(t); old != nil {
		old.replace()
		m.hangUpPrivate()
	}
}

// SetAddressShare sets the part of Config.MaxPulls that one client can cause, and of what an
// upstream allows.
func (m *Mirror) SetAddressShare(share float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.pulls.Resize(m.config.MaxPulls, share); share != m.share {
		m.share = share
		clear(m.shortages)
	}
}

// tokenFor returns the token with which a topic is pulled. What anybody may read here is pulled
// anonymously, so that a mirror cannot make a private topic public.
func (m *Mirror) tokenFor(topic string) string {
	if !m.relay.NeedsLogin(topic) {
		return ""
	}
	return m.token.Load().text
}

// Run replicates until ctx ends, and returns nil.
func (m *Mirror) Run(ctx context.Context) error {
	m.background.Go(func() { m.runControl(m.running) })
	m.background.Go(func() { m.relay.WantedKeys().ReportTo(m.running, m.invited, m.report) })
	for i := range m.upstreams {
		m.background.Go(func() { m.followRevocations(m.running, i) })
	}
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for ctx.Err() == nil {
		select {
		case now := <-tick.C:
			m.sweep(now)
		case <-ctx.Done():
		}
	}
	m.mu.Lock()
	m.stop()
	m.mu.Unlock()
	m.background.Wait()
	for _, u := range m.upstreams {
		u.close()
	}
	return nil
}

// Pulls implements topic.Upstream.
func (*Mirror) Pulls(string) bool { return true }

// Follow implements topic.Upstream. It returns when the upstream refuses the topic, so that new
// subscribers are refused, too.
func (m *Mirror) Follow(ctx context.Context, name string, client netip.Addr, lastEventID string, opened func()) error {
	r, err := m.acquire(name, client, lastEventID != "")
	if err != nil {
		return err
	}
	defer m.release(r)
	for {
		r.mu.Lock()
		refusal, complete, changed := r.refusal, r.ring != nil, r.answered.next()
		r.mu.Unlock()
		if refusal != nil {
			return refusal
		}
		if complete {
			opened()
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// acquire finds or starts the replica of a topic. The caller must release it.
func (m *Mirror) acquire(name string, client netip.Addr, resumes bool) (*replica, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.running.Err(); err != nil {
		return nil, err
	}
	r := m.replicas[name]
	if r == nil {
		r = newReplica(m, name, client)
		r.isResumed = resumes
		if err := m.admit(r); err != nil {
			r.cancel()
			return nil, err
		}
		m.replicas[name] = r
		m.background.Go(r.run)
	}
	r.users++
	m.setSpare(r, false)
	r.update(func() { r.demand.Watched = true })
	return r, nil
}

func (m *Mirror) release(r *replica) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r.users--
	r.lastUsed = time.Now()
	r.update(func() {
		r.demand.Watched = r.users > 0
		m.setSpare(r, r.users == 0 && r.upstream != nil && r.copied <= cheapCopy)
	})
}

var errReadOnly = errors.New("a mirror is read-only")

// ReadOnly makes the relay refuse publishers before it reads their events.
func (*Mirror) ReadOnly() bool { return true }

// Commit implements relay.Logs, as the methods below do. Follow does the work of Open and Close.
func (*Mirror) Commit(context.Context, string, string, uint64, []ringbuf.Entry) (string, uint64, int, error) {
	return "", 0, 0, errReadOnly
}

func (*Mirror) End(context.Context, string) error   { return errReadOnly }
func (*Mirror) Erase(context.Context, string) error { return errReadOnly }
func (*Mirror) CommitsAlone() bool                  { return true }
func (*Mirror) KeysRemembered() int                 { return 0 }
func (*Mirror) Open(string)                         {}
func (*Mirror) Close(string)                        {}
func (*Mirror) Trim(string, uint64)                 {}

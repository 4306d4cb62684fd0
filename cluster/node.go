package cluster

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"freshet/cluster/agree"
	"freshet/cluster/internal/link"
)

// Node is this relay's part in a cluster.
type Node struct {
	// Static once Run is called.
	Alone       bool     // a cluster of one: it opens no port and is ready at once; the fields about other relays are ignored
	Name        string   // unique in the cluster; empty: the host's name
	Cluster     string   // label that separates clusters in one network
	Gossip      string   // UDP and TCP address for gossip; empty: port 7946 of the private address, or of loopback without a key
	Links       string   // TCP address for links; empty: port 7947 of the host in Gossip
	Advertise   string   // HOST or HOST:PORT at which others reach Gossip, and Links by its own port; empty: where they listen
	Join        []string // addresses of other relays, see Members
	Keys        [][]byte // 32 bytes each: the first is used, the others are accepted; none: see TLS
	TLS         TLSFiles // certificates for links instead of those derived from the key
	Region      string
	Role        agree.Role
	Expect      int           // this relay is not ready before it can reach so many, itself included, and owns no topic on its own
	Limits      agree.Limits  // of each topic's log, until Retain; no defaults: with Keys 0 the state stays empty, any other 0 is no limit
	Topics      int           // when so many topics with events are held here, this relay accepts no new one; 0: no limit
	PublishKeys int           // when so many keys are remembered here beside those of kept events, this relay accepts no new one; 0: no limit
	Forget      time.Duration // a topic is forgotten after so long without subscribers and events; 0: 24 h
	ForgetKeys  time.Duration // replaces Forget for a topic that has keys, unless Sources pulls it; 0: Forget
	Ended       time.Duration // a topic that has ended can be read for so long; 0: 1 h
	Linger      time.Duration // a topic is followed for so long after its last subscriber has gone; 0: 30 s
	History     History
	Rings       Rings        // required
	Sources     Sources      // nil: no topic is pulled for its subscribers
	Answers     Answers      // besides those of Question.Handle; nil: none
	Settings    uint64       // hash of the settings that should be the same at all relays; a difference is reported; 0: not compared
	Version     string       // of this program, shown by Status at every relay; up to 64 bytes
	Log         *slog.Logger // nil: discard
	Metrics     prometheus.Registerer

	// FeedSettings is like Settings, for the feeds and views. It is a hash of its own, because older
	// relays do not announce it; 0: not compared.
	FeedSettings uint64
	Network      Network // nil: the real one

	// OwnershipChanged is called when this relay begins or ceases to own a topic or a feed's log, under the rules of Rings. The epoch
	// tells the owner's events from those of earlier owners. Without owner it is 0, unless the next call renews the ownership
	// under that epoch. Nil: not called.
	OwnershipChanged func(topic string, owner bool, epoch uint64)

	// DelayOf returns how late a view reads a topic, which is kept that much longer after its end. It must not block. Nil: none does.
	DelayOf func(log string) time.Duration

	// IsPolled reports whether a poll can write to a topic, whose keys then do not expire. It must not block. Nil: none can.
	IsPolled func(log string) bool

	// LogHandlers get the entries of logs that are not topics, in order. The key is the log's kind, see IsTopic.
	LogHandlers map[string]func(name string, entries []agree.Entry)

	// For tests.
	LinksListener net.Listener     // instead of listening on Links
	uncompressed  bool             // do not compress links
	clock         func() time.Time // nil: time.Now
	configure     func(*agree.Config)

	// Static after start.
	handlers      map[string]handler // by the name of their Question
	members       *Members
	links         *Links
	metrics       *metrics
	lag           *lagWatch                          // nil: the relay is alone
	process       uint64                             // random, see Links
	inputs        chan func()                        // calls of the protocol, for the loop
	posted        atomic.Int32                       // inputs that have not been called yet
	wakeup        chan struct{}                      // capacity 1: the loop must look at queued, or at wakeAt
	ended         chan struct{}                      // closed when the loop has ended, and takes no more inputs
	started       chan struct{}                      // closed when the loop takes inputs
	joined        chan struct{}                      // closed when this relay is ready
	expectMet     atomic.Bool                        // it has reached Expect relays once
	metOwner      atomic.Bool                        // a relay that may own topics has been in view
	notReady      atomic.Pointer[error]              // why it is not ready yet
	keyCount      atomic.Int64                       // publish keys that are remembered
	older         atomic.Pointer[[]agree.OlderRelay] // see Require
	historyWriter historyWriter
	erasures      erasures
	retention     retention
	watchdog      watchdog
	spareAnswers  sync.Pool // channels for one Answer, whose ticket is answered

	mu           sync.Mutex // guards what follows
	queued       []func()   // calls of the protocol by callers that must not wait, in order
	waitingFeeds logLimit

	// relayMu is held while the protocol is called. It guards what follows.
	relayMu   sync.Mutex
	running   bool // the loop runs
	relay     *agree.Relay
	now       time.Time
	wakeAt    time.Time                    // when the loop's timer fires; zero: the loop has not begun
	ticket    uint64                       // the last key issued for answers or routes
	answers   map[uint64]awaited           // by ticket / ticketBlock
	routes    map[uint64]func(agree.Route) // by ticket
	roster    *roster
	changes   changes
	holds     holds
	unflushed [maxDirectWrites]*link.Link // those with messages of this step; see unlock
}

// TLSFiles are paths to PEM files.
type TLSFiles struct {
	Cert, Key string // this relay's certificate
	CA        string // the authority, which must sign only relays' certificates
}

const (
	defaultLinksPort = 7947
	maxInputs        = 1024          // that wait; then links are read more slowly
	maxBatch         = link.MaxBatch // inputs in one step of the protocol
)

// ErrClosed is returned if the node has stopped, or is not running yet.
var ErrClosed = errors.New("cluster: the node is not running")

// New returns a node. Set its other fields before Run.
func New(name string, rings Rings) *Node {
	return &Node{
		Name: name, Rings: rings,
		inputs: make(chan func(), maxInputs), wakeup: make(chan struct{}, 1), ended: make(chan struct{}), started: make(chan struct{}),
		joined: make(chan struct{}),
	}
}

// Run takes part in the cluster until ctx ends.
func (n *Node) Run(ctx context.Context) error {
	end := sync.OnceFunc(func() { close(n.ended) })
	defer end()
	identity, err := n.prepare()
	if err != nil {
		return err
	}
	var random [12]byte
	if _, err := rand.Read(random[:]); err != nil {
		return err
	}
	n.process = binary.BigEndian.Uint64(random[4:])
	config := agree.Config{Name: n.Name, History: n.History.Folder != "", Alone: n.Alone, Nonce: binary.BigEndian.Uint32(random[:4]), Limits: n.Limits, Topics: n.Topics, Keys: n.PublishKeys, Linger: n.Linger, Forget: n.Forget, Ended: n.Ended}
	config.ForgetKeys = n.ForgetKeys
	_, config.StateFirst = n.Rings.(backfillObserver)
	if !n.Alone {
		config.Expect = n.Expect
	}
	if n.configure != nil {
		n.configure(&config)
	}
	n.relay = agree.New(config)
	n.relay.SuspendExpiry(n.suspendsExpiry)
	n.relay.SetDerived(n.isDerived)
	n.relay.SetViewOutputs(n.isViewOutput)
	n.relay.SetHeartbeat(n.watchdog.work.beat)
	n.relay.DelayForgetting(n.DelayOf)
	n.answers, n.routes = map[uint64]awaited{}, map[uint64]func(agree.Route){}
	n.metrics = newMetrics(n.Metrics)
	n.changes.log = n.Log
	parts := []func(context.Context) error{n.watchStalls}
	if config.History {
		n.historyWriter.init(n)
		defer n.historyWriter.close()
		if err := n.historyWriter.restore(); err != nil {
			return err
		}
		parts = append(parts, n.historyWriter.run)
	}
	if n.Alone {
		n.stayAlone()
		return n.runParts(ctx, end, parts...)
	}
	listener := n.LinksListener
	if listener == nil {
		if listener, err = n.Network.Listen(ctx, "tcp", n.Links); err != nil {
			return fmt.Errorf("cluster.links: %w", err)
		}
	}
	defer listener.Close()
	topicQuestion.Handle(n, n.answerTopic)
	syncQuestion.Handle(n, n.answerSync)
	erasedQuestion.Handle(n, n.answerErased)
	n.openLinks(ctx, identity)
	n.relay.SetRoundTrip(n.links.delay)
	n.relay.SetDistance(n.links.shortestTrip)
	n.relay.SetLinkLag(n.links.lagFrom)
	n.lag = newLagWatch(n.Log, n.Metrics)
	n.roster = newRoster(n.Name, n.Log, n.links.silentFor)
	if n.Metrics != nil {
		n.Metrics.MustRegister(newTopicMetrics(n), newLinkMetrics(n.links), newSettingsMetric(n), newFeedSettingsMetric(n), newMajorityMetric(n))
		if n.TLS != (TLSFiles{}) {
			n.Metrics.MustRegister(newLinkCertificateMetric(identity))
		}
	}
	n.members = &Members{
		settings: n.Settings,
		feeds:    n.FeedSettings,
		Name:     n.Name, Cluster: n.Cluster, Gossip: n.Gossip, Advertise: n.Advertise, Join: n.Join, Keys: n.Keys, Region: n.Region, Role: n.Role,
		Protocol: Protocol, maxProtocol: supportedProtocols.max, version: n.Version, Log: n.Log, Network: n.Network,
		onJoinFailed: func(attempts int) { n.metrics.unjoined.Add(float64(attempts)) },
		onRefused:    n.countRefused("gossip"),
		roundTrip:    n.links.roundTrip,
	}
	if err := n.members.start(ctx, listener.Addr().String()); err != nil {
		return err
	}
	parts = append(parts, func(ctx context.Context) error { return n.links.run(ctx, listener) }, n.members.run, n.watchMembers, n.becomeReady, n.watchLag)
	parts = append(parts, n.announceErasures)
	return n.runParts(ctx, end, parts...)
}

// openLinks makes the links. They hand links and messages to the protocol.
func (n *Node) openLinks(ctx context.Context, identity *linkIdentity) {
	n.links = &Links{
		running: ctx,
		isEdge:  n.Role == agree.Edge,
		name:    n.Name, region: n.Region, identity: identity, process: n.process, log: n.Log, uncompressed: n.uncompressed, dial: n.Network.Dial, clock: n.clock, peers: map[string]*peer{}, records: map[string]*peerRecord{},
		onUp: func(peer string) {
			n.metrics.links.Inc()
			n.erasures.rewind(peer)
			protocol, features := n.links.protocol(peer), n.links.features(peer)
			n.post(func() {
				n.roster.linkUp(peer)
				n.relay.Negotiated(peer, protocol)
				n.relay.Declared(peer, features)
				n.relay.LinkUp(n.now, peer)
			})
		},
		onDown: func(peer string) {
			n.post(func() {
				if !n.links.linked(peer) { // else there is a new link, and onUp was called or will be
					if ctx.Err() == nil { // else this relay leaves
						n.roster.linkDown(n.now, peer)
					}
					n.relay.LinkDown(n.now, peer)
				}
			})
		},
		onMessages: n.receive,
		onProgress: func(peer, topic string) { n.enqueue(func() { n.relay.Underway(n.now, peer, topic) }) },
		onSkip:     func(peer, topic string) { n.enqueue(func() { n.relay.Skip(n.now, peer, topic) }) },
		answer:     n.answer,
		onRefused:  n.countRefused("links"),
	}
}

// runParts runs the loop and the other parts of a node until ctx ends or one fails. It owns their goroutines.
func (n *Node) runParts(ctx context.Context, end func(), parts ...func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	results := make(chan error, len(parts))
	for _, part := range parts {
		go func() {
			err := part(ctx)
			if err != nil {
				cancel(err)
			}
			results <- err
		}()
	}
	n.relayMu.Lock()
	n.running = true
	n.relayMu.Unlock()
	n.wake()
	go func() {
		defer end() // nobody waits for the loop any more
		n.loop(ctx)
	}()
	close(n.started)
	var errs []error
	for range parts {
		if err := <-results; err != nil && !errors.Is(err, context.Canceled) {
			errs = append(errs, err)
		}
	}
	<-n.ended
	return errors.Join(errs...)
}

// countRefused returns a callback that counts and logs connections of a listener that were closed before their peers had authenticated.
func (n *Node) countRefused(listener string) func(from netip.Addr) {
	var mu sync.Mutex // guards logged
	var logged logLimit
	return func(from netip.Addr) {
		n.metrics.refused.WithLabelValues(listener).Inc()
		mu.Lock()
		first := logged.allow(time.Now(), from.String())
		mu.Unlock()
		if first {
			n.Log.Warn("closed connections that did not prove to have the cluster's key", "listener", listener, "from", from)
		}
	}
}

// settleDelay gives memberlist time to report all that it learned at once, while this relay starts.
const settleDelay = 20 * time.Millisecond

// watchMembers tells the protocol and the links which relays are in view.
func (n *Node) watchMembers(ctx context.Context) error {
	var owners ownerWarning
	for {
		if n.members.starting() { // a name conflict, if there is one, must be known before the links are made
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(settleDelay):
			}
		}
		alive := n.members.Alive()
		if !n.members.starting() || !n.members.hasNameConflict() { // else its links would replace those of the other relay with this name
			n.links.setPeers(ctx, alive)
		}
		view := make([]agree.Member, len(alive))
		for i, m := range alive {
			view[i] = m.Member
		}
		n.metrics.setMembers(view)
		owners.update(n, n.members.ownState(), view)
		n.post(func() {
			n.roster.update(n.now, alive)
			n.relay.View(n.now, view)
			n.changes.viewChanged(n.now)
		})
		select {
		case <-ctx.Done():
			return nil
		case <-n.members.Changed():
		}
	}
}

package feeds

import (
	"context"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"freshet/cluster"
	"freshet/cluster/agree"
	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/transform"
	"freshet/origin"
	"freshet/origin/sse"
	"freshet/relay"
	"freshet/relay/topic"
)

// Feeds are all feeds of one relay.
type Feeds struct {
	// Static after Join.
	node      feedsNode
	relay     *relay.Relay
	idle      bool // this relay never owns a log
	templates *templates
	archive   *archive
	states    *states
	age       time.Duration // how long a log keeps an entry
	linger    time.Duration // how long a template's topic is still pulled after the last subscriber has left
	log       *slog.Logger
	metrics   *metrics
	origins   *origin.Metrics

	configured atomic.Pointer[configured]    // replaced by a reload
	views      atomic.Pointer[[]config.View] // likewise
	readyAt    atomic.Pointer[time.Time]     // nil = the relay is not ready yet
	outages    outages
	resumed    chan struct{} // see OutagesResumed
	throttles  throttles

	// Guarded by mu.
	mu     sync.Mutex
	steady map[string]*steadyFeed // by the names of their logs, including those that only other relays have or had
	ctx    context.Context        // of all pulls; nil unless Run is under way
	pulls  sync.WaitGroup         // goroutines of steady feeds, and those that watch for outages
}

// A feedsNode is the part of the cluster that the feeds need; *cluster.Node implements it.
type feedsNode interface {
	steadyNode
	templateNode
	RepeatOwnership()
}

const (
	// feedLogs is the kind of the steady feeds' own logs. The names of these logs begin with feedLog. No topic's log
	// has such a name.
	feedLogs = "feed"
	feedLog  = feedLogs + ":"
)

// Open returns the feeds of c. None is pulled before Join and Run.
func Open(c *config.Config, log *slog.Logger, registry prometheus.Registerer) (*Feeds, error) {
	f := &Feeds{
		steady: map[string]*steadyFeed{}, age: c.Topics.Age, linger: c.Topics.Linger, resumed: make(chan struct{}),
		log: log, metrics: newMetrics(registry), origins: origin.NewMetrics(registry), throttles: throttles{extended: make(chan struct{}, 1)},
	}
	if registry != nil {
		registry.MustRegister(lags{f}, keyCounts{f}, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "freshet_feed_outages", Help: "Topics and prefixes whose feed this relay is in charge of, and reports as down with freshet.source.",
		}, f.outages.down))
	}
	f.configured.Store(new(configured))
	f.views.Store(&c.Views)
	f.templates, f.archive = newTemplates(f), newArchive(f, c)
	f.templates.setShare(c.Limits.AddressShare)
	feeds, err := f.configure(c.Feeds)
	f.configured.Store(feeds)
	f.warn(c)
	return f, err
}

func (f *Feeds) warn(c *config.Config) {
	faults, differences := transform.Review(c) // a fault may be in a branch that never runs, so it stops no relay
	for _, warning := range slices.Concat(Warnings(c), faults, differences) {
		f.log.Warn(warning)
	}
}

// Upstream returns the relay's Upstream, for topics that are pulled while somebody subscribes.
func (f *Feeds) Upstream() topic.Upstream { return f.templates }

// Archive returns the relay's Archive, for events from before the logs of topics.
func (f *Feeds) Archive() topic.Archive { return f.archive }

// Join connects the feeds with the relay, and with the cluster, which has the logs of the topics. Call it once, before
// any of the three runs.
func (f *Feeds) Join(n *cluster.Node, r *relay.Relay) error {
	f.node, f.relay, f.idle = n, r, n.Role == agree.Edge
	n.LogHandlers[feedLogs] = func(name string, entries []agree.Entry) { f.steadyFeed(feedLog + name).show(entries) }
	n.OwnershipChanged, n.Sources = f.ownershipChanged, logSources{f.templates}
	n.IsPolled = func(log string) bool { return f.configured.Load().polls(sse.TopicOfLog(log)) }
	f.states = &states{node: n, relay: r, describe: n.TopicAnywhere}
	f.states.index().Serve()
	f.outages.display = r.Topics()
	outagesQuestion.Handle(n, f.outages.answer)
	knownOutagesQuestion.Handle(n, f.answerKnownOutages)
	configuredQuestion.Handle(n, f.answerConfigured)
	fitnessQuestion.Handle(n, f.answerFitness)
	probeQuestion.Handle(n, f.answerProbe)
	throttlesQuestion.Handle(n, func(_ context.Context, theirs waits) (waits, error) { return f.mergeWaits(theirs), nil })
	f.templates.learnWaits = sync.OnceFunc(func() { f.exchangeWaits(context.Background()) })
	watchedQuestion.Handle(n, f.templates.watchedFor)
	f.templates.viewing.askOthers = func(ctx context.Context, topic string) map[string]time.Duration {
		return watchedQuestion.AskAll(ctx, n, topic)
	}
	f.templates.cursors = n
	f.templates.join(topicNode{n}, r)
	feeds := f.configured.Load()
	if host, ok := n.Network.(virtualHost); ok {
		for source := range feeds.settings {
			source.Client = host.FeedClient()
		}
	}
	if err := f.connect(feeds, new(configured)); err != nil {
		return err
	}
	f.use(feeds)
	return nil
}

// A virtualHost is a test's cluster.Network that also reaches origins. Sockets cannot run in virtual time.
type virtualHost interface {
	FeedClient() *http.Client
}

// Run pulls the feeds for which the cluster has made this relay responsible, until ctx ends.
func (f *Feeds) Run(ctx context.Context) {
	f.mu.Lock()
	f.ctx = ctx
	f.mu.Unlock()
	f.runConfigured()
	node, topics := f.states.node, f.relay.Topics()
	f.pulls.Go(func() { f.watchOutages(ctx, node) })
	if !node.Alone {
		f.pulls.Go(func() { watchOwners(ctx, node, topics) })
		f.pulls.Go(func() { f.watchUnconfigured(ctx, node) })
		f.pulls.Go(func() { f.noteReady(ctx, node) })
		f.pulls.Go(func() { f.placeFeeds(ctx, node) })
		f.pulls.Go(func() { f.spreadWaits(ctx) })
	}
	f.templates.run(ctx)
	f.mu.Lock()
	f.ctx = nil // nothing starts any more
	f.mu.Unlock()
	f.pulls.Wait()
}

// Reload prepares the feeds of another configuration, and returns a function that puts them in use. After an error
// nothing has changed. Feeds that are equal in both configurations continue. Call Reload after Run, and only once at a
// time.
func (f *Feeds) Reload(c *config.Config) (use func(), err error) {
	feeds, err := f.configure(c.Feeds)
	if err != nil {
		return nil, err
	}
	if err := f.connect(feeds, f.configured.Load()); err != nil {
		return nil, err
	}
	return func() {
		f.templates.setShare(c.Limits.AddressShare)
		f.warn(c)
		f.views.Store(&c.Views)
		f.use(feeds)
		f.node.RepeatOwnership()
		f.relay.Topics().FollowAgain()
	}, nil
}

// connect checks the sources of new feeds, and makes this relay their Sink.
func (f *Feeds) connect(feeds, before *configured) error {
	for name, source := range feeds.steady {
		if before.has(source) {
			continue
		}
		source.Index = f.steadyFeed(name).index
		if err := f.steadyFeed(name).connect(source); err != nil {
			return err
		}
	}
	for _, source := range feeds.templates {
		if before.has(source) {
			continue
		}
		if err := f.templates.connect(source); err != nil {
			return err
		}
	}
	return nil
}

// use pulls these feeds, and stops all others.
func (f *Feeds) use(feeds *configured) {
	f.configured.Store(feeds)
	f.mu.Lock()
	all := maps.Clone(f.steady)
	f.mu.Unlock()
	for name, feed := range all {
		feed.use(feeds.steady[name])
	}
	f.runConfigured()
	f.templates.reconsider()
}

// runConfigured gives each steady feed of the configuration a goroutine, and ends those of the others.
func (f *Feeds) runConfigured() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ctx == nil {
		return
	}
	sources := f.configured.Load().steady
	for log, feed := range f.steady {
		switch isConfigured := sources[log] != nil; {
		case isConfigured && feed.endRun == nil:
			var ctx context.Context
			ctx, feed.endRun = context.WithCancel(f.ctx)
			f.pulls.Go(func() { feed.run(ctx) })
		case !isConfigured && feed.endRun != nil:
			feed.endRun()
			feed.endRun = nil
		}
	}
}

// steadyFeed finds or creates the feed with this log. Other relays can have a feed that is not in this relay's
// configuration yet.
func (f *Feeds) steadyFeed(log string) *steadyFeed {
	f.mu.Lock()
	defer f.mu.Unlock()
	feed := f.steady[log]
	if feed == nil {
		feed = newSteadyFeed(f, f.node, log)
		f.steady[log] = feed
	}
	return feed
}

func (f *Feeds) steadyFeeds() []*steadyFeed {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Collect(maps.Values(f.steady))
}

// ownershipChanged is a callback of cluster.Node. The owner of a steady feed's log pulls the feed, and the owner of a
// template's topic pulls the topic.
func (f *Feeds) ownershipChanged(topic string, owner bool, epoch uint64) {
	isFeed, isRenewal := strings.HasPrefix(topic, feedLog), !owner && epoch != 0
	switch {
	case isFeed && isRenewal:
		f.steadyFeed(topic).renew(epoch)
	case isFeed:
		f.steadyFeed(topic).standing.setOwner(owner)
		f.steadyFeed(topic).charge(epoch)
	case cluster.IsTopic(topic) && isRenewal:
		f.templates.renew(sse.TopicOfLog(topic), epoch)
	case cluster.IsTopic(topic):
		f.templates.charge(sse.TopicOfLog(topic), epoch)
	}
}

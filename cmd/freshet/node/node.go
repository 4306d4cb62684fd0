package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"freshet/cluster"
	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/feeds"
	"freshet/cmd/freshet/internal/tickets"
	"freshet/cmd/freshet/internal/views"
	"freshet/cmd/freshet/upgrade"
	"freshet/relay"
	"freshet/relay/access"
	"freshet/relay/mirror"
)

// A Node is one relay, with its listeners, its certificate and its feeds.
type Node struct {
	// Run calls WhenReady once, when the relay is ready for subscribers. Set it before Run; nil = nothing.
	WhenReady func()

	// Static after construction.
	relay        *relay.Relay
	listeners    *listeners
	feeds        *feeds.Feeds
	views        *views.Views
	certificates *certificateSet  // nil = no TLS
	tickets      *tickets.Keyring // nil = session ticket keys are not shared
	member       *membership
	mirror       *mirror.Mirror // nil = the relay is none
	revocations  *revocations
	reloader     *reloader               // nil = the configuration is not read again
	background   []func(context.Context) // other functions that run until the relay has ended
	succession
	metrics *prometheus.Registry
	dev     bool // anybody may publish
	log     *slog.Logger
}

// Options are what a Node needs in addition to its configuration.
type Options struct {
	Log     *slog.Logger
	Pages   http.Handler    // answers requests on the public and plain listener that the relay does not answer; nil = 404
	Network cluster.Network // between the relays of a cluster; nil = the real one

	old *upgrade.Predecessor // the process that this one replaces; nil = none
}

// Open returns the relay that c describes, with open listeners.
func Open(c *config.Config, o Options) (*Node, error) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(buildInfo(), collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	n := &Node{metrics: registry, dev: c.Dev && !c.Mirror.On(), log: o.Log}
	var errs [6]error
	n.certificates, errs[0] = openCertificates(c.TLS, o.Log)
	n.feeds, errs[1] = feeds.Open(c, o.Log, registry)
	n.member, errs[2] = newMembership(c, o.Log, registry, o.Network)
	n.listeners, errs[3] = openListeners(c.Listen, o.old)
	n.views, errs[4] = views.Open(c, o.Log)
	errs[5] = checkVersions(c.Topics)
	if n.old, n.listen = o.old, c.Listen; !c.Cluster.On() {
		n.folder = c.History.Dir
	}
	err := errors.Join(errs[:]...)
	if err == nil {
		err = n.openRelay(c, o.Pages)
	}
	if err != nil {
		n.listeners.close()
		return nil, err
	}
	if host, ok := o.Network.(virtualHost); ok {
		host.AttachRelay(n.relay)
		n.folder = "" // a hot upgrade needs a socket
	}
	return n, nil
}

// A virtualHost is a test's Network that serves the relay's handlers itself. Sockets and event loops
// cannot run in virtual time.
type virtualHost interface {
	AttachRelay(*relay.Relay)
}

// openRelay makes the relay, and connects it with the other parts.
func (n *Node) openRelay(c *config.Config, pages http.Handler) (err error) {
	rc := relayConfig(c)
	rc.Public, rc.Plain, rc.AdminListener, rc.HTTP3 = n.listeners.public, n.listeners.plain, n.listeners.admin, n.listeners.http3
	rc.Pages, rc.AdminPages, rc.Log, rc.Metrics = pages, n.adminPages(), n.log, n.metrics
	if rc.TLS, err = n.openTLS(); err != nil {
		return err
	}
	rc.Logs, rc.Ready, rc.Others = n.member, n.member.ready, peers{n.member.Node}.askAudience
	rc.Peers, rc.KeyScope = peers{n.member.Node}, n.feeds.KeyScope
	rc.Upstream, rc.Archive = n.feeds.Upstream(), n.feeds.Archive()
	if err := n.openMirror(c, &rc); err != nil {
		return err
	}
	if n.relay, err = relay.New(rc); err != nil {
		return err
	}
	if n.mirror != nil {
		n.mirror.Attach(n.relay)
	}
	n.revocations = newRevocations(n.relay, n.member, rc.Topics.Age, n.log)
	n.background = append(n.background, n.revocations.run)
	if takesTokens(c) {
		n.revocations.begin()
	}
	n.background = append(n.background, n.feeds.Run, n.views.Run, n.member.watchAccess)
	n.handleQuestions()
	n.rebalance(c)
	err = n.feeds.Join(n.member.Node, n.relay)
	n.views.Join(n.member.Node, n.relay.Topics())
	n.metrics.MustRegister(n.views)
	return err
}

// Check returns the mistakes in c that can be found only by opening the files and feeds that c names. It opens no
// listener.
func Check(c *config.Config) error {
	quiet := slog.New(slog.DiscardHandler)
	certErr := checkCertificates(c.TLS)
	_, feedsErr := feeds.Open(c, quiet, nil)
	_, viewsErr := views.Open(c, quiet)
	_, clusterErr := newMembership(c, quiet, nil, nil)
	_, accessErr := access.New(AccessConfig(c), access.Host{})
	_, mirrorErr := readMirrorFiles(&c.Mirror)
	return errors.Join(certErr, mirrorErr, feedsErr, viewsErr, checkVersions(c.Topics), clusterErr, accessErr, checkHistory(c.History))
}

// Run serves until ctx ends, and for drain_delay after that. Then it ends all streams, and returns nil.
//
// Feeds, the cluster and the background functions continue until the relay has ended. So the remaining subscribers get
// events until then, and the topics that this relay owns move to others.
func (n *Node) Run(ctx context.Context) error {
	serving, stopServing := context.WithCancel(ctx)
	defer stopServing()
	lasting, stopRest := context.WithCancel(context.WithoutCancel(ctx)) // for everything that ends after the relay
	defer stopRest()

	var rest sync.WaitGroup
	for _, run := range n.background {
		rest.Go(func() { run(lasting) })
	}
	var memberErr error
	rest.Go(func() {
		memberErr = n.runMember(lasting)
		stopServing() // if it has failed, the relay cannot continue
	})
	rest.Go(func() { n.awaitSuccessor(serving, stopRest) })
	n.awaitUpstream(serving)
	left := make(chan struct{})
	rest.Go(func() {
		defer close(left)
		select {
		case <-n.member.Joined():
			n.old.Serving()
			if n.WhenReady != nil {
				n.WhenReady()
			}
			<-serving.Done()
		case <-serving.Done():
		}
		n.member.leave(lasting)
	})
	if n.member.Alone { // until the history is read, clients wait in the listeners; the relay could only tell them to come again
		select {
		case <-n.feeds.OutagesResumed(): // soon after it has joined
		case <-time.After(historyTimeout):
		case <-serving.Done():
		}
	}
	err := n.relay.Run(serving)
	stopServing() // if the relay has failed, it still leaves the cluster
	<-left
	stopRest()
	rest.Wait()
	if err != nil {
		return fmt.Errorf("relay: %w", err)
	}
	return memberErr
}

// historyTimeout is how long a relay alone reads its history before it answers requests. After that it answers at least
// health checks.
const historyTimeout = 5 * time.Second

// URL returns the URL for people: of the public listener, or else of the plain one.
func (n *Node) URL() string { return n.listeners.url() }

// PlainURL returns the URL of the plain listener, or "".
func (n *Node) PlainURL() string { return listenerURL("http", n.listeners.plain) }

// AdminURL returns the URL of the admin listener, or "".
func (n *Node) AdminURL() string { return listenerURL("http", n.listeners.admin) }

// DevNotice is printed if anybody may publish.
const DevNotice = "publishing needs no token: anyone on this machine may publish and end topics"

// PrintReady prints that the relay is ready, for people and programs.
func (n *Node) PrintReady(w io.Writer) {
	fmt.Fprintln(w, n.readyLine())
	if n.dev {
		fmt.Fprintln(w, DevNotice)
	}
}

// readyLine names all addresses of the relay.
func (n *Node) readyLine() string {
	var parts []string
	add := func(name, url string) {
		if url != "" {
			parts = append(parts, name+" "+url)
		}
	}
	add("public", listenerURL("https", n.listeners.public))
	add("plain", listenerURL("http", n.listeners.plain))
	add("admin", n.AdminURL())
	if !n.member.Alone {
		gossip, links := n.member.addresses(context.Background())
		add("member", n.member.Name)
		add("gossip", gossip)
		add("links", links)
	}
	return "freshet is ready: " + strings.Join(parts, ", ")
}

// Subscribers returns the number of open streams.
func (n *Node) Subscribers() int { return n.relay.Subscribers() }

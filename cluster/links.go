package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"freshet/cluster/agree"
	"freshet/cluster/internal/link"
)

// Links keeps a link to every relay in view. Of two relays, the one whose name sorts first dials.
type Links struct {
	name, region string
	isEdge       bool
	identity     *linkIdentity // nil: no TLS
	process      uint64        // random: tells a restarted relay from the process before
	log          *slog.Logger
	uncompressed bool
	shared       link.Shared
	mismatches   mismatches

	dial  func(ctx context.Context, network, address string) (net.Conn, error)
	clock func() time.Time // nil: time.Now

	// Called from many goroutines, in order for each peer. None may block for long.
	onUp       func(peer string)
	onDown     func(peer string)
	onMessages func(peer string, batch []agree.Message) // must not keep the slice
	onProgress func(peer, topic string)                 // a part of a long message was sent, or came
	onSkip     func(peer, topic string)                 // see agree.Relay.Skip; must not block

	answer func(ctx context.Context, path string) (any, error) // answers questions of other relays; nil: no answers

	running context.Context // ends with the node

	accepted    atomic.Uint64 // connections to the listener
	isSuspended atomic.Bool   // the protocol is hung: no link is opened, and no question answered

	onRefused func(from netip.Addr) // called when a connection was closed before its peer had authenticated

	mu       sync.Mutex // guards peers, what is in each, records and unlinked; not held during callbacks
	peers    map[string]*peer
	records  map[string]*peerRecord // of relays in peers, and of those that left it within the last hour
	unlinked chan struct{}          // wakes reportLost; nil: it does not run yet
	handlers sync.WaitGroup         // goroutines that run or dial a link
}

// peer is a relay in view.
type peer struct {
	name         string
	address      string
	link         *link.Link
	since        time.Time // when link came up, or when the last one ended
	reportedDown bool      // onDown was called for the last one
	outOfView    bool      // it was kept only for its link
	route        link.Route
	cancel       context.CancelFunc // stops dialing; nil: the peer dials
	questions    *http.Transport    // nil: none was asked since the last link ended
}

// peerRecord outlasts a peer: it says what links to a relay there were.
type peerRecord struct {
	links     uint64    // number of links so far
	lastHeard time.Time // on the last link that ended; at first, when the relay came into view
	goneSince time.Time // when the relay left peers; zero: it is there
}

// silentFor returns how long ago a relay was last heard on a link.
func (ls *Links) silentFor(name string, now time.Time) time.Duration {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if p := ls.peers[name]; p != nil && p.link != nil {
		return now.Sub(p.link.Status().Heard)
	}
	if x := ls.records[name]; x != nil {
		return now.Sub(x.lastHeard)
	}
	return 0
}

// run serves the listener until ctx ends.
func (ls *Links) run(ctx context.Context, l net.Listener) error {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	l = newGuard(socketListener{l}, maxHandshakes, maxHandshakeBytes, ls.onRefused)
	server := &http.Server{
		Handler:           ls,
		ReadHeaderTimeout: handshakeTimeout,
		IdleTimeout:       5 * time.Second, // for connections without a link: the peer may have vanished
		Protocols:         protocols,
		HTTP2:             http2Config(),
		ErrorLog:          slog.NewLogLogger(ls.log.Handler(), slog.LevelDebug),
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ConnState:         trustAuthenticated,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			ls.accepted.Add(1)
			return context.WithValue(ctx, connectionKey{}, c)
		},

		DisableGeneralOptionsHandler: true,
	}
	if ls.identity != nil {
		protocols.SetHTTP2(true)
		server.TLSConfig = ls.identity.server()
		l = tls.NewListener(l, server.TLSConfig)
	} else {
		protocols.SetUnencryptedHTTP2(true)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { server.Close() })
	defer stop()
	reporting := make(chan struct{})
	go func() {
		defer close(reporting)
		ls.reportLost(ctx)
	}()
	err := server.Serve(l)
	cancel() // Serve may have failed by itself
	<-reporting
	ls.mu.Lock()
	for _, p := range ls.peers {
		if p.cancel != nil {
			p.cancel()
		}
	}
	ls.mu.Unlock()
	ls.handlers.Wait()
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

// What strangers can take of the links listener. A thousand relays may come back at once.
const (
	maxHandshakes     = 1024
	handshakeTimeout  = 5 * time.Second
	maxHandshakeBytes = 64 << 10
)

// trustAuthenticated lifts the guard's limits from a connection after its TLS handshake.
func trustAuthenticated(c net.Conn, state http.ConnState) {
	if state != http.StateActive {
		return
	}
	if t, ok := c.(*tls.Conn); ok {
		c = t.NetConn()
	}
	if g, ok := c.(*guardedConn); ok {
		g.trust()
	}
}

// setPeers keeps links to these relays, and to no others.
func (ls *Links) setPeers(ctx context.Context, members []Member) {
	ls.mu.Lock()
	here := map[string]bool{}
	for _, m := range members {
		if m.Name == ls.name || m.Link == "" {
			continue
		}
		here[m.Name] = true
		p := ls.peer(m.Name)
		if p.cancel != nil && p.address != m.Link { // the relay is back at another address
			p.cancel()
			p.cancel = nil
		}
		p.address = m.Link
		p.route.SetPeer(m.Role == agree.Edge, m.Region != ls.region)
		if p.cancel == nil && ls.name < m.Name {
			var dialing context.Context
			dialing, p.cancel = context.WithCancel(ctx)
			ls.handlers.Go(func() { ls.keepLinked(dialing, m.Name, m.Link) })
		}
	}
	var gone []string
	now := time.Now()
	for name, x := range ls.records {
		if !x.goneSince.IsZero() && (now.Sub(x.goneSince) >= rememberLost || len(ls.records) > maxAddresses) {
			delete(ls.records, name)
		}
	}
	for name, p := range ls.peers {
		p.outOfView = !here[name]
		if ls.removeIfGone(p) && !p.reportedDown {
			gone = append(gone, name)
		}
	}
	ls.mu.Unlock()
	for _, name := range gone {
		ls.onDown(name)
	}
}

// removeIfGone removes a peer that is neither in view nor linked, and reports whether it did. The caller holds mu.
func (ls *Links) removeIfGone(p *peer) bool {
	if !p.outOfView || p.link != nil { // a working link counts for more than gossip
		return false
	}
	if p.cancel != nil {
		p.cancel()
	}
	delete(ls.peers, p.name)
	ls.records[p.name].goneSince = time.Now()
	return true
}

// giveUp removes a relay that left the view before its link ended, and reports whether it did.
func (ls *Links) giveUp(name string) bool {
	ls.mu.Lock()
	p := ls.peers[name]
	isRemoved := p != nil && ls.removeIfGone(p)
	mustReport := isRemoved && !p.reportedDown
	ls.mu.Unlock()
	if mustReport {
		ls.onDown(name)
	}
	return isRemoved
}

func (ls *Links) peer(name string) *peer {
	p := ls.peers[name]
	if p == nil {
		p = &peer{name: name, since: time.Now(), route: link.Route{FromEdge: ls.isEdge}}
		ls.peers[name] = p
		if ls.records[name] == nil {
			ls.records[name] = &peerRecord{lastHeard: p.since}
		}
		ls.records[name].goneSince = time.Time{}
		ls.noteUnlinked()
	}
	return p
}

// queue queues a message for a relay. Without a link the message is lost. If it returns a link, the
// caller must flush that.
func (ls *Links) queue(to string, m agree.Message) *link.Link {
	ls.mu.Lock()
	p := ls.peers[to]
	var l *link.Link
	if p != nil {
		l = p.link
	}
	ls.mu.Unlock()
	if l == nil || !l.Queue(m) {
		return nil
	}
	return l
}

func (ls *Links) linked(name string) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	p := ls.peers[name]
	return p != nil && p.link != nil
}

// current returns the links, in no order.
func (ls *Links) current() []*link.Link {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	links := make([]*link.Link, 0, len(ls.peers))
	for _, p := range ls.peers {
		if p.link != nil {
			links = append(links, p.link)
		}
	}
	return links
}

// allLinked reports whether there is a link to every relay in view.
func (ls *Links) allLinked() bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for _, p := range ls.peers {
		if p.link == nil {
			return false
		}
	}
	return true
}

// runLink runs a link to a peer until it ends.
func (ls *Links) runLink(ctx context.Context, name string, w link.Wire) error {
	config := link.Config{Shared: &ls.shared, Now: ls.clock}
	config.ReportProgress = func(topic string) { ls.onProgress(name, topic) }
	config.ReportSkip = func(topic string) { ls.onSkip(name, topic) }
	var lastLogged time.Time // when skew was last logged; owned by the link's reader
	config.ReportSkew = func(ahead time.Duration) {
		if now := time.Now(); now.Sub(lastLogged) >= time.Hour {
			lastLogged = now
			ls.log.Warn("a relay's clock differs from this one's", "name", name, "ahead", ahead.Round(time.Second))
		}
	}
	ls.mu.Lock()
	p := ls.peer(name)
	old := p.link
	config.Route = &p.route
	l := link.New(name, w, config)
	p.link, p.since, p.reportedDown = l, time.Now(), false
	ls.records[name].links++
	ls.mu.Unlock()
	if old != nil { // its last message must be handled before onUp
		old.Retire()
	}
	ls.onUp(name)
	err := l.Run(ctx, func(batch []agree.Message) { ls.onMessages(name, batch) })
	ls.mu.Lock()
	if p.link == l {
		heard := l.Status().Heard
		ls.records[name].lastHeard = heard
		p.questions = nil // their connection has probably had the same fate
		if p.link, p.since = nil, time.Now(); errors.Is(err, link.ErrSilent) {
			p.since = heard // the silence was long enough
		}
		ls.noteUnlinked()
	}
	ls.mu.Unlock()
	if errors.Is(err, agree.ErrMessage) {
		ls.reportMismatch(name, fmt.Errorf("it sent a message that is not link protocol %d: %w", w.Protocol, err))
	}
	ls.log.Debug("link ended", "peer", name, "error", err)
	return err
}

// unreachableAfter is how long a relay may be in view without a link before that is logged. A relay that is gone leaves the view earlier.
const unreachableAfter = 10 * time.Second

// keepLinked dials a relay whenever there is no link to it, until ctx ends or the relay is gone.
func (ls *Links) keepLinked(ctx context.Context, name, address string) {
	warned := false // since the last link
	for ctx.Err() == nil {
		if err := ls.connect(ctx, name, address); err != nil && ctx.Err() == nil {
			level, long := slog.LevelDebug, ls.silentFor(name, time.Now()) >= unreachableAfter
			if long && ls.giveUp(name) {
				return
			}
			if long && !warned {
				level = slog.LevelWarn
			}
			warned = long
			ls.log.Log(ctx, level, "no link to a relay in view", "name", name, "address", address, "error", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// http2Config limits what a link over HTTP/2 may have in flight, and how long a write may wait for a peer.
func http2Config() *http.HTTP2Config {
	return &http.HTTP2Config{MaxReceiveBufferPerStream: 4 << 20, MaxReceiveBufferPerConnection: 4 << 20, WriteByteTimeout: 2 * link.MaxSilence}
}

package cluster

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"freshet/cluster/agree"
)

// Member is a relay in view, as gossip describes it.
type Member struct {
	agree.Member
	Link     string // address of its links listener
	Gossip   string // address for gossip
	Protocol uint8  // the oldest version of the link protocol that it speaks
	Version  string // of its program; empty: not announced
	settings uint64 // see Node.Settings
	feeds    uint64 // see Node.FeedSettings
}

// Members knows by gossip which relays are in view. It does not decide who owns what.
type Members struct {
	Name      string   // of this relay, unique in the cluster; empty: the host's name
	Cluster   string   // label on every packet: separates clusters in one network
	Gossip    string   // address to gossip on, UDP and TCP
	Advertise string   // HOST or HOST:PORT at which others reach this relay; empty: where it listens
	Join      []string // addresses of other relays; a name is resolved again for each attempt
	Keys      [][]byte // 32 bytes each; the first encrypts, all decrypt; none: no encryption
	Region    string
	Role      agree.Role
	Protocol  uint8
	Log       *slog.Logger // nil: discard
	Network   Network      // nil: the real one

	maxProtocol uint8  // 0: only Protocol
	version     string // see Node.Version

	onJoinFailed func(attempts int) // called with the number of failed attempts at addresses of Join; nil: none
	onRefused    func(netip.Addr)   // called when a connection was closed before its peer had authenticated; nil: none

	roundTrip func(name string) time.Duration // see Links.roundTrip; nil: unknown

	list        *memberlist.Memberlist // static after start; nil: this relay is a cluster of one
	log         *gossipLog
	addresses   *addressBook
	linkAddress string

	unresolvedLogged logLimit // owned by join

	mu       sync.Mutex // guards what follows; memberlist's callbacks lock it, so hold it briefly
	state    agree.State
	settings uint64 // see Node.Settings
	feeds    uint64 // see Node.FeedSettings
	alive    map[string]Member
	wake     chan struct{} // capacity 1: alive has changed

	conflictAddress string // of another relay with this name; empty: none is known
	examinedAddress string // the last that confirmNameConflict has contacted
	addressShared   bool   // since then, a list of members had another name at examinedAddress
	staleList       bool   // somebody has a wrong address of this relay, or takes a living one for dead; see peersToCorrect

	rumouredDead map[string]time.Time // see noteRumour
}

const defaultGossipPort = 7946

// profile returns memberlist's defaults for a LAN, with a faster detection of dead relays: by default it suspects for 4 to 6 s, and
// subscribers would hear nothing for that long.
func (m *Members) profile() (*memberlist.Config, error) {
	c := memberlist.DefaultLANConfig()
	c.Name = m.Name
	c.Label = m.Cluster
	c.ProbeInterval = probeInterval
	c.ProbeTimeout = 150 * time.Millisecond
	c.SuspicionMult = 3
	c.SuspicionMaxTimeoutMult = 2
	c.AwarenessMaxMultiplier = 4
	c.GossipInterval = 100 * time.Millisecond
	c.RetransmitMult = 8 // with 4, in a cluster of fifty, one relay of five misses a piece of news until lists are exchanged
	c.GossipToTheDeadTime = 30 * time.Second
	c.PushPullInterval = 10 * time.Second
	c.TCPTimeout = 3 * time.Second
	c.DeadNodeReclaimTime = time.Second // a relay that comes back may have another address
	c.RequireNodeNames = false
	c.Delegate = &membersDelegate{m}
	c.Events = &membersEvents{m}
	c.Conflict = &membersConflict{m}
	c.Merge = &membersMerge{m}
	c.Logger = log.New(m.log, "", 0)
	if len(m.Keys) > 0 {
		ring, err := memberlist.NewKeyring(m.Keys, m.Keys[0])
		if err != nil {
			return nil, fmt.Errorf("cluster.key: %w", err)
		}
		c.Keyring = ring
	}
	return c, nil
}

// start begins to gossip; run joins the others. link is the address of this relay's links listener. Without a host, others use the
// host that this relay gossips from.
func (m *Members) start(ctx context.Context, link string) error {
	if m.Log == nil {
		m.Log = slog.New(slog.DiscardHandler)
	}
	if m.Network == nil {
		m.Network = system{}
	}
	m.linkAddress = link
	if m.Advertise != "" {
		_, port, err := net.SplitHostPort(link)
		if err != nil {
			return fmt.Errorf("cluster.links %q: %w", link, err)
		}
		m.linkAddress = net.JoinHostPort("", port)
	}
	m.alive = map[string]Member{}
	m.rumouredDead = map[string]time.Time{}
	m.wake = make(chan struct{}, 1)
	m.addresses = newAddressBook()
	m.log = &gossipLog{log: m.Log, distant: m.isDistant}
	config, err := m.profile()
	if err != nil {
		return err
	}
	if err := m.check(); err != nil {
		return err
	}
	if m.onRefused == nil {
		m.onRefused = func(netip.Addr) {}
	}
	t, err := newTransport(ctx, m.Network, m.Gossip, m.Advertise, m.onRefused, m.Log)
	if err != nil {
		return err
	}
	config.Transport = probeTransport{t, m}
	if m.list, err = memberlist.Create(config); err != nil {
		t.Shutdown()
		return fmt.Errorf("gossip on %s: %w", m.Gossip, err)
	}
	return nil
}

// run joins the others until ctx ends, and then leaves.
func (m *Members) run(ctx context.Context) error {
	m.join(ctx)
	m.log.closing.Store(true)
	if m.starting() && m.hasNameConflict() { // the others would take the other relay for gone
		return m.list.Shutdown()
	}
	if err := m.list.Leave(time.Second); err != nil { // nobody was told; the others will notice
		m.Log.Debug("leave", "error", err)
	}
	return m.list.Shutdown()
}

// Changed gets a value when Alive has changed since the last one.
func (m *Members) Changed() <-chan struct{} { return m.wake }

// Alive lists the relays in view by name, this one included.
func (m *Members) Alive() []Member {
	m.mu.Lock()
	defer m.mu.Unlock()
	list := make([]Member, 0, len(m.alive))
	for _, x := range m.alive {
		if x.Name == m.Name {
			x.State = m.state // gossip about this relay itself is late
		}
		list = append(list, x)
	}
	slices.SortFunc(list, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// SetState announces the state of this relay. It never goes back: a relay that leaves does not join again.
func (m *Members) SetState(s agree.State) error {
	m.mu.Lock()
	m.state = max(m.state, s)
	m.mu.Unlock()
	m.notify()
	return m.broadcast()
}

// broadcast sends this relay's metadata to the others.
func (m *Members) broadcast() error {
	if m.list == nil { // a cluster of one
		return nil
	}
	return m.untilGossiped(func() error { return m.list.UpdateNode(time.Second) })
}

// untilGossiped repeats update until gossip has this relay's current metadata. memberlist drops an
// update that races with the refutation of a suspicion, and keeps spreading the old metadata. A
// joining relay would then never become ready.
func (m *Members) untilGossiped(update func() error) (err error) {
	const attempts = 5
	for range attempts {
		err = update()
		m.mu.Lock()
		self, member := m.alive[m.Name]
		stale := member && (self.State != m.state || self.settings != m.settings || self.feeds != m.feeds)
		m.mu.Unlock()
		if !stale {
			break
		}
	}
	return err
}

// hasOtherFeeds reports whether the feeds or views of a relay differ from those of this one.
func (m *Members) hasOtherFeeds(x Member) bool { return differ(x.feeds, m.feeds) }

// hasOtherSettings is hasOtherFeeds for all settings that should be the same.
func (m *Members) hasOtherSettings(x Member) bool {
	return differ(x.settings, m.settings) || m.hasOtherFeeds(x)
}

// differ compares two hashes of settings, of which 0 is not known.
func differ(a, b uint64) bool { return a != 0 && b != 0 && a != b }

// othersThat lists the other relays in view that pass a test, sorted.
func (m *Members) othersThat(pass func(Member) bool) (names []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, x := range m.alive {
		if x.Name != m.Name && pass(x) {
			names = append(names, x.Name)
		}
	}
	slices.Sort(names)
	return names
}

// ownState returns the state that this relay has announced.
func (m *Members) ownState() agree.State {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state
}

func (m *Members) starting() bool { return m.ownState() == agree.Starting }

func (m *Members) notify() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// membersEvents and membersDelegate are called by memberlist with its locks held, so they must not block.
type membersEvents struct{ m *Members }

func (e *membersEvents) NotifyJoin(n *memberlist.Node)   { e.m.update(n) }
func (e *membersEvents) NotifyUpdate(n *memberlist.Node) { e.m.update(n) }

func (e *membersEvents) NotifyLeave(n *memberlist.Node) {
	e.m.mu.Lock()
	delete(e.m.alive, n.Name)
	e.m.mu.Unlock()
	e.m.notify()
}

func (m *Members) update(n *memberlist.Node) {
	meta, err := parseMetadata(n.Meta)
	if err != nil { // another program's, or a later version's: no link is possible
		m.Log.Warn("a member's metadata is unreadable", "member", n.Name, "error", err)
		return
	}
	x := meta.member(n.Name, n.Addr)
	x.Gossip = n.Address()
	if n.Name != m.Name {
		m.addresses.add(x)
	}
	m.mu.Lock()
	m.alive[n.Name] = x
	m.disputeRumour(n.Name)
	m.mu.Unlock()
	m.notify()
}

type membersDelegate struct{ m *Members }

func (d *membersDelegate) NodeMeta(limit int) []byte {
	b := d.m.metadata().append(nil)
	if len(b) > limit {
		return nil // memberlist panics if it is too long; start has checked it
	}
	return b
}

func (d *membersDelegate) NotifyMsg([]byte)                {}
func (d *membersDelegate) GetBroadcasts(int, int) [][]byte { return nil }
func (d *membersDelegate) LocalState(bool) []byte          { return nil }
func (d *membersDelegate) MergeRemoteState([]byte, bool)   {}

package story

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"freshet/cluster/faultnet"
	"freshet/cmd/freshet/admin"
	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/tools/faultproxy"
	"freshet/cmd/freshet/node"
)

// storyTime lengthens the stories that can go on and on.
var storyTime = flag.Duration("cluster.story", 5*time.Second, "how long a cluster's longer stories go on")

// patience is for what must happen, on a machine that is busy with other tests.
const patience = 40 * time.Second

// hangLimit ends a program that runs a whole test. It asserts no time.
const hangLimit = 10 * time.Minute

// A clusterStage is relays of the real program in one process, on a network that can be cut, each behind a proxy:
//
//	poster ──► proxy ──► member r1 ─┐
//	                                ├─ faultnet: gossip and links
//	watcher ◄─ proxy ◄── member r2 ─┘
//
// A story that needs no event loop and no other program should run inVirtualTime.
type clusterStage struct {
	t         testing.TB
	net       *faultnet.Network
	isVirtual bool         // see inVirtualTime
	client    *http.Client // for requests that need no watcher or poster

	mu      sync.Mutex // guards what follows
	members []*member
}

// A member is one of them. Under the same name and behind the same proxy, there may be several after one another.
type member struct {
	adminView
	stage *clusterStage
	front *faultproxy.Proxy // by which clients reach it
	set   []func(*config.Config)

	// Of the one that runs now.
	service *node.Node
	stop    func() error // asks it to leave, and waits until it has
	up      atomic.Bool  // it runs; a member that was killed or is leaving does not
}

// newClusterStage starts n relays, r1 and so on, and waits until they see one another. At the end of the
// test they must come to rest; see checkRest.
func newClusterStage(t testing.TB, n int, set ...func(*config.Config)) *clusterStage {
	t.Helper()
	s := &clusterStage{t: t, net: virtualNetworkOf(t), client: clientFor(t)}
	s.isVirtual = s.net != nil
	if !s.isVirtual {
		if testing.Short() {
			t.Skip("depends on real time")
		}
		s.net = faultnet.New()
	}
	var all sync.WaitGroup
	for i := range n {
		m := s.add(fmt.Sprintf("r%d", i+1), set...)
		all.Go(m.start)
	}
	all.Wait()
	if t.Failed() {
		t.FailNow()
	}
	s.awaitMembers(n)
	return s
}

// add makes a member that has yet to start.
func (s *clusterStage) add(name string, set ...func(*config.Config)) *member {
	s.t.Helper()
	m := &member{stage: s, front: newProxy(s.t, ""), set: set}
	m.adminView = adminView{t: s.t, name: name, url: m.front.URL()}
	s.mu.Lock()
	s.members = append(s.members, m)
	s.mu.Unlock()
	return m
}

// join adds one more relay.
func (s *clusterStage) join(name string, set ...func(*config.Config)) *member {
	s.t.Helper()
	m := s.add(name, set...)
	m.start()
	return m
}

func (m *member) config() *config.Config {
	c := config.Default()
	c.Listen.Plain, c.Listen.Admin = "127.0.0.1:0", "127.0.0.1:0"
	if m.stage.isVirtual {
		c.Listen.Plain, c.Listen.Admin = "", ""
	}
	c.Retry, c.Drain = 50*time.Millisecond, 2*time.Second
	c.Limits.AddressShare = 1
	c.Dev = true
	c.Cluster.Name, c.Cluster.Label = m.name, "story"
	c.Cluster.Gossip, c.Cluster.Links = ":7946", ":7947"
	c.Cluster.Key = []string{config.FormatKey([32]byte{1, 2, 3})}
	for _, other := range m.stage.all() {
		if other != m {
			c.Cluster.Join = append(c.Cluster.Join, other.name)
		}
	}
	for _, do := range m.set {
		do(c)
	}
	return c
}

// An openedRelay is a member's relay that has yet to run.
type openedRelay struct {
	*node.Node
	url, adminURL string
	stopServing   func() // after Run
}

func (m *member) open(log *slog.Logger) (openedRelay, error) {
	host := m.stage.net.Host(m.name)
	if !m.stage.isVirtual {
		n, err := node.Open(m.config(), node.Options{Log: log, Network: host})
		if err != nil {
			return openedRelay{}, err
		}
		return openedRelay{n, n.URL(), n.AdminURL(), func() {}}, nil
	}
	virtual := &virtualHost{Host: host, feedClient: clientFor(m.t)}
	n, err := node.Open(m.config(), node.Options{Log: log, Network: virtual})
	if err != nil {
		return openedRelay{}, err
	}
	url, adminURL, stop := virtual.serve(m.t)
	return openedRelay{n, url, adminURL, stop}, nil
}

// start runs a relay under the member's name, and returns when it is ready.
func (m *member) start() {
	t := m.stage.t
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	if os.Getenv("FRESHET_TEST_LOG") != "" {
		log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug})).With("relay", m.name, "in", t.Name())
	}
	s, err := m.open(log)
	if err != nil {
		t.Errorf("%s: %v", m.name, err)
		return
	}
	ready := make(chan struct{})
	s.WhenReady = func() { close(ready) }
	ctx, cancel := context.WithCancel(context.Background())
	var runErr error
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer s.stopServing()
		runErr = s.Run(ctx)
	}()
	m.service, m.admin = s.Node, s.adminURL
	m.stop = func() error {
		cancel()
		<-done
		return runErr
	}
	stop := m.stop
	t.Cleanup(func() {
		checkRestAtLast(t)
		if err := stop(); err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
	})
	expectRest(t, func() (map[string]float64, error) {
		if m.service != s.Node || !m.up.Load() {
			return nil, nil
		}
		return admin.Metrics(context.Background(), s.adminURL)
	})
	select {
	case <-ready:
		m.front.ForwardTo(s.url)
		m.up.Store(true)
	case <-done:
		t.Errorf("%s ends before it is ready: %v", m.name, runErr)
	case <-time.After(patience):
		t.Errorf("%s after %v: %v", m.name, patience, admin.Get(t.Context(), m.admin, "/readyz", nil))
	}
}

// kill ends a relay as kill -9 does, as far as anybody else can see: nothing it still does reaches them.
func (m *member) kill() {
	m.up.Store(false)
	m.front.Shut()
	m.stage.net.Kill(m.name)
	go m.stop() // in a void; the test waits for it in the end
}

// restart starts another relay under the name of one that is gone.
func (m *member) restart() {
	m.stage.t.Helper()
	m.start()
	if m.stage.t.Failed() {
		m.stage.t.FailNow()
	}
}

// leave is SIGTERM: it returns when the relay has drained.
func (m *member) leave() {
	m.stage.t.Helper()
	m.up.Store(false)
	if err := m.stop(); err != nil {
		m.stage.t.Errorf("%s: %v", m.name, err)
	}
	m.front.Shut()
}

// pause stops all that a relay sends and takes, to its clients too.
func (m *member) pause() {
	m.front.Hold(true)
	m.stage.net.Pause(m.name)
}

func (m *member) resume() {
	m.stage.net.Resume(m.name)
	m.front.Hold(false)
}

func (s *clusterStage) all() []*member {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.members)
}

// running lists the members that were not killed, and are not leaving.
func (s *clusterStage) running() (list []*member) {
	for _, m := range s.all() {
		if m.up.Load() {
			list = append(list, m)
		}
	}
	return list
}

// member finds one by name.
func (s *clusterStage) member(name string) *member {
	s.t.Helper()
	for _, m := range s.all() {
		if m.name == name {
			return m
		}
	}
	s.t.Fatalf("there is no relay %q", name)
	return nil
}

// others are those that run but for some.
func (s *clusterStage) others(but ...*member) (list []*member) {
	for _, m := range s.running() {
		if !slices.Contains(but, m) {
			list = append(list, m)
		}
	}
	return list
}

// awaitMembers waits until all that run see n relays, ready and linked.
func (s *clusterStage) awaitMembers(n int) {
	s.t.Helper()
	for _, m := range s.running() {
		m.awaitMembers(n)
	}
}

// owner waits until a topic has one owner with a standby, among those that run, and returns both.
func (s *clusterStage) owner(topic string) (owner, standby *member) {
	s.t.Helper()
	return s.ownerAmong(topic, s.running())
}

// ownerAmong waits until one of some has the topic, and says who its standby is.
func (s *clusterStage) ownerAmong(topic string, members []*member) (owner, standby *member) {
	s.t.Helper()
	var among []adminView
	for _, m := range members {
		among = append(among, m.adminView)
	}
	o, b := awaitOwner(s.t, topic, among)
	return s.member(o), s.member(b)
}

// subscribers has a subscriber of every manner come to each of the relays.
func (s *clusterStage) subscribers(topic string, members []*member, set ...func(*watcher)) (list []*watcher) {
	s.t.Helper()
	for _, m := range members {
		atHome := append(slices.Clone(set), func(w *watcher) { w.home = m.name })
		for _, how := range manners {
			list = append(list, watch(s.t, m.name+"/"+how.name, topic, how, m.at, atHome...))
		}
	}
	for _, w := range list {
		w.awaitLive()
	}
	return list
}

// at is for a subscriber that comes back here, or elsewhere when nobody is here.
func (m *member) at() string {
	if m.up.Load() {
		return m.url
	}
	return m.stage.anywhere()
}

// first is for a publisher that goes here, and elsewhere only with what failed.
func (m *member) first(tries int) string {
	if tries == 1 {
		return m.url
	}
	return m.stage.anywhere()
}

// anywhere is a relay that chance draws among those that run, as a balancer does.
func (s *clusterStage) anywhere() string {
	list := s.running()
	return list[rand.IntN(len(list))].url
}

func names(list []*member) (names []string) {
	for _, m := range list {
		names = append(names, m.name)
	}
	return names
}

package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"freshet/cluster"
	"freshet/cluster/agree"
	"freshet/cmd/freshet/config"
)

// A membership is this relay's part in a cluster. A relay alone is a cluster of one.
//
//	relay.Relay --Commit, End, Open, Close, Resume, Trim--> cluster.Node
//	topic.Set <----LogOpened, LogGrew, LogReplaced, ...---- cluster.Node
type membership struct {
	*cluster.Node

	// Static after construction.
	drain time.Duration // how long topics can take to move when this relay leaves
	ended chan struct{} // closed when Run returns

	hasRevocations chan struct{} // closed when publishers need not wait for them

	sums atomic.Pointer[settingSums] // of the settings in use
}

var roles = map[string]agree.Role{"any": agree.Any, "hub": agree.Hub, "edge": agree.Edge}

// newMembership returns the membership that c describes. Set Rings before Run. It opens no listener before Run. A nil
// network is the real one.
func newMembership(c *config.Config, log *slog.Logger, metrics prometheus.Registerer, network cluster.Network) (*membership, error) {
	m := &membership{Node: cluster.New(c.Cluster.Name, nil), drain: c.DrainDelay + c.Drain, ended: make(chan struct{})}
	m.hasRevocations = make(chan struct{})
	n := m.Node
	n.LogHandlers = map[string]func(string, []agree.Entry){}
	n.Cluster, n.Gossip, n.Links, n.Join = c.Cluster.Label, c.Cluster.Gossip, c.Cluster.Links, c.Cluster.Join
	n.Advertise, n.Expect = c.Cluster.Advertise, c.Cluster.Expect
	n.Keys, n.TLS = c.Cluster.Keys(), cluster.TLSFiles(c.Cluster.TLS)
	n.Region, n.Role = c.Cluster.Region, roles[c.Cluster.Role]
	n.Limits = agree.Limits{Events: c.Topics.Events, Bytes: int(c.Topics.Bytes), Age: c.Topics.Age, Keys: c.Topics.Keys}
	n.Topics, n.PublishKeys = c.Limits.Topics, c.Limits.PublishKeys
	n.Linger, n.Ended, n.Forget = c.Topics.Linger, c.Topics.Ended, c.Topics.Forget
	n.ForgetKeys = c.Topics.ForgetKeys
	n.Settings, n.FeedSettings = c.SharedSum(), feedSettings(c)
	m.sums.Store(new(sumSettings(c)))
	n.History = cluster.History{Folder: c.History.Dir, Flush: c.History.Flush}
	if c.History.Dir != "" && metrics != nil {
		metrics.MustRegister(historyMetrics(n)...)
	}
	n.Version = Version()
	n.Log, n.Network = log, network
	if n.Alone = !c.Cluster.On(); !n.Alone {
		n.Metrics = metrics
	}
	return m, n.Check()
}

// Run takes part in the cluster until ctx ends.
func (m *membership) Run(ctx context.Context) error {
	defer close(m.ended)
	if err := m.Node.Run(ctx); err != nil {
		return m.explain(err)
	}
	return nil
}

// explain replaces the error for an unusable address, which is long if it comes from gossip.
func (m *membership) explain(err error) error {
	for _, a := range []struct{ key, address string }{{"cluster.gossip", m.Gossip}, {"cluster.links", m.Links}} {
		l, again := net.Listen("tcp", a.address)
		if again == nil {
			l.Close()
			continue
		}
		return explainAddress(a.key, "-set "+a.key+"=HOST:PORT", a.address, again)
	}
	return err // it names the setting
}

// errNotMember says that a relay is not ready, because it has left the cluster.
var errNotMember = errors.New("it is no longer a cluster member")

// ready implements relay.Config.Ready.
func (m *membership) ready() error {
	select {
	case <-m.ended:
		return errNotMember
	default:
	}
	return cmp.Or(m.Ready(), m.CheckServing())
}

// IsSingle tells a drain that no other relay can take this one's subscribers.
func (m *membership) IsSingle() bool { return m.Alone }

// leave announces that this relay leaves, and moves its topics to other relays. After a timeout, the others take over
// the rest.
func (m *membership) leave(ctx context.Context) {
	if m.Alone {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, m.drain)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- m.Drain(ctx) }()
	select {
	case err := <-done:
		if err != nil && !errors.Is(err, cluster.ErrClosed) {
			m.Log.Warn("drain timed out: the other relays take over the topics that are left, if they have a copy", "error", err)
		}
	case <-m.ended: // Run has failed
		cancel()
		<-done
	}
}

// addresses returns the addresses for gossip and for links, with their ports.
func (m *membership) addresses(ctx context.Context) (gossip, links string) {
	s, err := m.Status(ctx)
	if err != nil {
		return m.Gossip, m.Links
	}
	for _, member := range s.Members {
		if member.Name == m.Name {
			return member.Gossip, member.Links
		}
	}
	return m.Gossip, m.Links
}

// unknownTopic explains why the relays do not know a topic.
func (m *membership) unknownTopic(topic string) string {
	if err := m.CheckOwners(); err != nil {
		return fmt.Sprintf("nothing is known of the topic %s: %v", topic, err)
	}
	return "nobody owns the topic " + topic + ": no event was published to it, or it was idle for so long that it is forgotten"
}

// isAuthenticated reports whether the connections between relays may carry secrets.
func (m *membership) isAuthenticated() bool { return len(m.Keys) > 0 || m.TLS.Cert != "" }

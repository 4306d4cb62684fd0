package node

import (
	"context"
	"crypto/tls"
	"errors"
	"slices"
	"strings"
	"time"

	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/catalog"
	"freshet/relay"
	"freshet/relay/mirror"
	"freshet/ringbuf"
)

// openMirror makes a mirror the source of rc's topics, if c asks for one. The node remains a
// cluster of one, which has no topics.
func (n *Node) openMirror(c *config.Config, rc *relay.Config) error {
	if !c.Mirror.On() {
		return nil
	}
	trust, err := readMirrorFiles(&c.Mirror)
	if err != nil {
		return err
	}
	n.mirror = mirror.New(mirror.Config{
		Of: c.Mirror.Of, TLS: trust, MaxPulls: c.Mirror.MaxPulls,
		Linger: c.Topics.Linger, Forget: c.Topics.Forget, Log: n.log, Metrics: n.metrics,
	})
	n.configureMirror(c)
	rc.Logs, rc.Upstream, rc.Archive, rc.Ready = n.mirror, n.mirror, nil, n.mirror.Ready
	clearAges(rc.Topics.Rules)
	n.background = append(n.background, func(ctx context.Context) { _ = n.mirror.Run(ctx) })
	switch restricted := restrictsReading(c.Access); {
	case c.Mirror.Token != "" && !restricted:
		n.log.Info("mirror.token is not used for topics: without access.keys or access.ask a mirror serves only public topics")
	case c.Mirror.Token == "" && restricted:
		n.log.Warn("mirror.token is not set: this mirror gets no private topics and no revocations")
	case c.Access.Secret != "":
		n.log.Warn("access.secret lets this mirror sign tokens: prefer access.keys or access.ask")
	}
	return nil
}

// configureMirror applies the settings that can be reloaded.
func (n *Node) configureMirror(c *config.Config) {
	if n.mirror == nil {
		return
	}
	n.mirror.SetAddressShare(c.Limits.AddressShare)
	n.mirror.SetToken(c.Mirror.Token) // a full upstream wants it even from a mirror of public topics
}

// prepareMirrorReload reads the token, and adapts rules for a mirror. It refuses a change that could
// open topics to everybody which were pulled with the token.
func prepareMirrorReload(inUse, next *config.Config, rules *ringbuf.Rules) error {
	switch {
	case !inUse.Mirror.On():
		return nil
	case !next.Mirror.On():
		return errors.New("mirror.of: removing it needs a restart")
	case opensTopics(inUse.Access, next.Access):
		return errors.New("access: at a mirror, making topics public needs a restart")
	}
	clearAges(rules)
	return next.Mirror.ReadToken()
}

// opensTopics reports whether a topic is public under next that is not under inUse.
func opensTopics(inUse, next config.Access) bool {
	isNew := func(pattern string) bool {
		return !slices.ContainsFunc(inUse.Public, func(old string) bool {
			prefix, wild := strings.CutSuffix(old, "*")
			return old == pattern || wild && strings.HasPrefix(pattern, prefix)
		})
	}
	return restrictsReading(inUse) && (!restrictsReading(next) || slices.ContainsFunc(next.Public, isNew))
}

func restrictsReading(a config.Access) bool { return a.Secret != "" || a.Keys != "" || a.Ask != "" }

// clearAges leaves the age of events to the upstream's rules.
func clearAges(rules *ringbuf.Rules) {
	rules.Default.Age = 0
	for i := range rules.List {
		rules.List[i].Age = 0
	}
}

// awaitUpstream waits briefly for a mirror's first connection.
func (n *Node) awaitUpstream(ctx context.Context) {
	if n.mirror == nil {
		return
	}
	select {
	case <-n.mirror.Tried():
	case <-time.After(historyTimeout):
	case <-ctx.Done():
	}
}

func (n *Node) memoryUsed() int {
	if n.mirror != nil {
		return n.mirror.Usage().Bytes
	}
	return n.member.Usage().Bytes
}

// mirroredTopics is localTopics at a mirror.
func (n *Node) mirroredTopics(q catalog.Query) []catalog.Topic {
	list := []catalog.Topic{}
	for _, t := range n.mirror.Topics(q.Prefix, q.After, q.Limit+1) {
		row := catalog.Topic{
			Topic: t.Name, Events: t.Ring.Len(), Keys: t.Ring.Keys(), Bytes: t.Ring.Bytes(),
			Viewers: n.relay.SubscribersOf(t.Name), Partial: t.Ring.Partial() || t.Ring.Outdated(nil), Ended: t.Ended,
			Down: n.relay.Topics().IsDown(t.Name),
		}
		row.Age = ageOf(t.Ring.LastEvent())
		list = append(list, row)
	}
	return list
}

// readMirrorFiles completes c with its token, and returns what the mirror trusts; nil = the system's roots.
func readMirrorFiles(c *config.Mirror) (*tls.Config, error) {
	if err := c.ReadToken(); err != nil || c.CA == "" {
		return nil, err
	}
	roots, err := config.Authorities("mirror.ca", c.CA)
	return &tls.Config{RootCAs: roots}, err
}

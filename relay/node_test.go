package relay

import (
	"context"
	"fmt"
	"testing"

	"freshet/cluster"
	"freshet/cluster/agree"
	"freshet/relay/audience"
	"freshet/ringbuf"
)

// newTestNode returns the place of a relay with this configuration that is a cluster of one, unless set says otherwise.
func newTestNode(c Config, set ...func(*cluster.Node)) *cluster.Node {
	c.Logs = (*cluster.Node)(nil)
	c, err := c.withDefaults()
	if err != nil {
		panic(err)
	}
	n := cluster.New("alone", nil)
	n.Alone = true
	n.Limits = ringbuf.Limits{Events: c.Topics.Events, Bytes: c.Topics.Bytes, Age: c.Topics.Age, Keys: 1024}
	n.Topics, n.PublishKeys, n.Forget = c.Limits.Topics, c.Limits.PublishKeys, c.Topics.Forget
	for _, do := range set {
		do(n)
	}
	return n
}

// A tester is a test, or a part of one that package rapid repeats.
type tester interface {
	Helper()
	Error(...any)
	Fatal(...any)
	Cleanup(func())
}

// newWithLogs returns a relay with logs: those of the configuration, else its own. As in the
// program, a cluster.Node evicts by rules.
func newWithLogs(t tester, c Config) *Relay {
	var own *cluster.Node
	if c.Logs == nil {
		own = newTestNode(c)
		c.Logs = own
	}
	if n, ok := c.Logs.(*cluster.Node); ok && c.Topics.Rules == nil {
		c.Topics.Rules = &ringbuf.Rules{Default: ringbuf.Rule{Limits: n.Limits, Coalesce: c.Topics.Coalesce}}
	}
	r, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	if own != nil {
		runNode(t, own, r)
	}
	return r
}

// runNode has a node make the logs of r until the test ends, and returns when it is ready.
func runNode(t tester, n *cluster.Node, r *Relay) {
	n.Rings = r.topics
	if n.Answers != nil {
		n.Answers["audience"] = func(next string) any { return r.Audience(next) }
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	select {
	case <-n.Joined():
	case err := <-done:
		t.Fatal(err)
	}
	if _, err := n.Holds(ctx); err != nil { // it waits until the node has taken the relay's rules
		t.Fatal(err)
	}
}

// feedInto takes what a feed brings into the relay's own logs.
func feedInto(r *Relay) *Intake {
	return r.Intake(func(ctx context.Context, topic string, events []ringbuf.Entry, _ bool) (string, error) {
		receipt, err := r.commit(ctx, topic, "", 1, events...)
		return receipt.ID, err
	})
}

// serveAs starts a relay that is the owner of all topics, their standby or a follower, with as many others as that takes.
// Each of wrap can replace a relay's Logs.
func serveAs(t testing.TB, what string, c Config, wrap ...func(*cluster.Node) Logs) *servedRelay {
	if testing.Short() {
		t.Skip("depends on real time")
	}
	roles := map[string][]agree.Role{ // of the others first; an edge owns nothing, and stands by where nobody else can
		"owner":    {agree.Edge, agree.Any},
		"standby":  {agree.Any, agree.Edge},
		"follower": {agree.Any, agree.Any, agree.Edge},
	}[what]
	var join []string
	var served *servedRelay
	for i, role := range roles {
		own := c
		n := newTestNode(c, func(n *cluster.Node) {
			n.Alone, n.Name, n.Role, n.Join = false, fmt.Sprint("r", i), role, join
			n.Gossip, n.Links = "127.0.0.1:0", "127.0.0.1:0"
		})
		own.Logs = n
		for _, wrapped := range wrap {
			own.Logs = wrapped(n)
		}
		own.Others = func(ctx context.Context, next func(string) (string, bool)) map[string]audience.Answer {
			return cluster.Ask[audience.Answer](ctx, n, func(relay string) string {
				after, _ := next(relay)
				return "audience/" + after
			})
		}
		n.Answers = cluster.Answers{}
		if i < len(roles)-1 {
			runNode(t, n, newTestRelay(t, own))
		} else {
			served = serveRelay(t, own)
			runNode(t, n, served.Relay)
		}
		status, err := n.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range status.Members {
			if m.Name == n.Name {
				join = append(join, m.Gossip)
			}
		}
	}
	return served
}

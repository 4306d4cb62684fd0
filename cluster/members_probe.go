package cluster

import (
	"net"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

	"freshet/cluster/agree"
	"freshet/cluster/internal/link"
)

// memberlist suspects a relay that answers neither a UDP probe nor its TCP fallback within
// probeInterval. Between continents one round trip can take longer, but a longer interval would slow
// down every failover. So the fallback alone gets more time, by the round trip measured on the link.
// A dead relay soon has no link, and then gets none.
const probeInterval = 300 * time.Millisecond

// expectedRoundTrip returns the round-trip time to a relay. It assumes the worst while either side is
// starting, because they may have no link yet.
func (m *Members) expectedRoundTrip(name string) time.Duration {
	m.mu.Lock()
	peer, known := m.alive[name]
	starting := m.state == agree.Starting || peer.State == agree.Starting
	m.mu.Unlock()
	switch {
	case !known || m.roundTrip == nil:
		return 0
	case starting:
		return link.MaxRoundTrip
	}
	return m.roundTrip(name)
}

// isDistant reports whether UDP probes of a relay can be late because of latency and jitter alone.
func (m *Members) isDistant(name string) bool { return m.expectedRoundTrip(name) > probeInterval/2 }

// isDistantProbe reports whether a log line blames the network's configuration for such a probe.
func (g *gossipLog) isDistantProbe(line string) bool {
	rest, ok := strings.CutPrefix(line, "Was able to connect to ")
	name, _, _ := strings.Cut(rest, " over TCP")
	return ok && g.distant != nil && g.distant(name)
}

// probeTransport gives each stream at least three round trips: to connect, to be answered, and for
// jitter.
type probeTransport struct {
	*transport
	members *Members
}

func (t probeTransport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	least := 3 * t.members.expectedRoundTrip(a.Name)
	if least <= timeout {
		return t.transport.DialAddressTimeout(a, timeout)
	}
	deadline := time.Now().Add(least)
	c, err := t.transport.DialAddressTimeout(a, least)
	if err != nil {
		return nil, err
	}
	return extendedConn{c, deadline}, nil
}

// extendedConn replaces memberlist's deadline with a later one.
type extendedConn struct {
	net.Conn
	deadline time.Time
}

func (c extendedConn) SetDeadline(time.Time) error { return c.Conn.SetDeadline(c.deadline) }

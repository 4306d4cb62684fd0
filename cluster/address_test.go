package cluster

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
)

func TestChoosePrivate(t *testing.T) {
	for _, c := range []struct{ local, routed, want string }{
		{"203.0.113.5", "203.0.113.5", "this machine has no private address"},
		{"", "", "this machine has no private address"},
		{"10.0.0.5 172.17.0.1", "10.0.0.5", "10.0.0.5"},
		{"203.0.113.5 10.0.0.5", "203.0.113.5", "10.0.0.5"},
		{"203.0.113.5 10.0.0.5 172.17.0.1", "203.0.113.5", "this machine has several private addresses (10.0.0.5 on eth1, 172.17.0.1 on eth2)"},
		{"203.0.113.5 172.17.0.1@docker0", "203.0.113.5", "this machine has no private address but 172.17.0.1 on docker0, which other machines cannot reach"},
		{"203.0.113.5 172.17.0.1@docker0 172.18.0.1@br-0123456789ab 10.0.0.5", "203.0.113.5", "10.0.0.5"},
		{"203.0.113.5 192.168.122.1@virbr0 fd00::5", "203.0.113.5", "fd00::5"},
		{"203.0.113.5 10.0.0.5@br0", "203.0.113.5", "10.0.0.5"},
		{"2001:db8::5 fd00::5", "2001:db8::5", "fd00::5"},
		{"10.0.0.5 fd00::5", "", "10.0.0.5"},
		{"100.100.1.2 203.0.113.5", "203.0.113.5", "100.100.1.2"},
		{"127.0.0.1 169.254.3.4 fe80::1", "", "this machine has no private address"},
	} {
		var local []interfaceAddress
		for i, a := range strings.Fields(c.local) {
			ip, name, _ := strings.Cut(a, "@")
			local = append(local, interfaceAddress{Addr: netip.MustParseAddr(ip), interfaceName: cmp.Or(name, fmt.Sprint("eth", i))})
		}
		var routed []netip.Addr
		for _, a := range strings.Fields(c.routed) {
			routed = append(routed, netip.MustParseAddr(a))
		}
		ip, err := choosePrivate(local, routed)
		got := ip.String()
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("of %q, routed by %q: %s, want %s", c.local, c.routed, got, c.want)
		}
	}
}

// namedHosts is a Network that only resolves names.
type namedHosts struct {
	Network
	names map[string]string
}

func (n namedHosts) Resolve(_ context.Context, name string) ([]netip.Addr, error) {
	ip, err := netip.ParseAddr(n.names[name])
	return []netip.Addr{ip}, err
}

func TestChooseJoined(t *testing.T) {
	network := namedHosts{names: map[string]string{"self": "100.64.0.1", "other": "100.64.0.2", "public": "203.0.113.7", "bridge": "172.17.0.1"}}
	usual := netip.MustParseAddr("172.19.0.2")
	local := []interfaceAddress{{Addr: usual}, {Addr: netip.MustParseAddr("172.17.0.1"), interfaceName: "docker0"}}
	for _, ip := range []string{"127.0.1.1", "fe80::1", "100.64.0.1", "fdaa:0:1::2", "203.0.113.7"} {
		local = append(local, interfaceAddress{Addr: netip.MustParseAddr(ip)})
	}
	for join, want := range map[string]string{
		"100.64.0.2 100.64.0.1":          "100.64.0.1",
		"[fdaa:0:1::2]:7946 fdaa:0:2::2": "fdaa:0:1::2",
		"fdaa:0:1::2 100.64.0.1":         "100.64.0.1",
		"100.64.0.1 172.19.0.2":          "172.19.0.2",
		"nobody other self:7946":         "100.64.0.1",
		"public bridge other":            "",
		"public fdaa:0:1::2":             "fdaa:0:1::2",
		"203.0.113.7:7946 other":         "203.0.113.7",
		"other 127.0.1.1 fe80::1":        "",
		"":                               "",
	} {
		got := ""
		if ip, ok := chooseJoined(network, strings.Fields(join), local, usual); ok {
			got = ip.String()
		}
		if got != want {
			t.Errorf("with cluster.join %q: %q, want %q", join, got, want)
		}
	}
}

// A relay with a key listens where only this network reaches it, one without on loopback. Links follow gossip.
func TestDefaultAddresses(t *testing.T) {
	key := [][]byte{make([]byte, 32)}
	for _, c := range []struct {
		keys          [][]byte
		gossip, links string
	}{{nil, "127.0.0.1:7946", "127.0.0.1:7947"}, {key, "", ""}} {
		n := New("a", newTestRings())
		n.Keys, n.Log = c.keys, slog.New(slog.DiscardHandler)
		private, none := n.defaultGossipHost()
		if c.keys != nil {
			c.gossip, c.links = netip.AddrPortFrom(private, 7946).String(), netip.AddrPortFrom(private, 7947).String()
		}
		err := n.Check()
		if c.keys != nil && none != nil {
			if err == nil || !strings.Contains(err.Error(), "cluster.gossip is not set, and "+none.Error()) {
				t.Errorf("without a private address: %v", err)
			}
			continue
		}
		if err != nil || n.Gossip != c.gossip || n.Links != c.links {
			t.Errorf("gossip on %s, links on %s, want %s and %s (%v)", n.Gossip, n.Links, c.gossip, c.links, err)
		}
	}
	n := New("a", newTestRings())
	n.Keys, n.Gossip = key, "192.0.2.1:100"
	if err := n.Check(); err != nil || n.Links != "192.0.2.1:7947" {
		t.Errorf("links on %s, not beside gossip (%v)", n.Links, err)
	}
}

func TestBridgeServesOnlyItsOwnContainers(t *testing.T) {
	network := netip.MustParsePrefix("172.17.0.1/16")
	only := bridgeError{interfaceAddress{network.Addr(), "docker0", network}}
	for join, want := range map[string]bool{"": true, "172.17.0.2": true, "172.17.0.2:7946": true, "203.0.113.1 relay2.internal": false} {
		if got := only.servesJoin(strings.Fields(join)); got != want {
			t.Errorf("with cluster.join %q: %v, want %v", join, got, want)
		}
	}
}

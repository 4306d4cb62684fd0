package cluster

import (
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strconv"
	"time"
)

// Check returns an error if the configuration, or a file that it names, is wrong. It fills in defaults and starts nothing.
func (n *Node) Check() error {
	_, err := n.prepare()
	return err
}

// prepare checks the configuration, fills in defaults, and returns the identity for links.
func (n *Node) prepare() (*linkIdentity, error) {
	if n.Log == nil {
		n.Log = slog.New(slog.DiscardHandler)
	}
	if n.Network == nil {
		n.Network = system{}
	}
	if n.clock == nil {
		n.clock = time.Now
	}
	if n.History.Flush == 0 {
		n.History.Flush = time.Second
	}
	if n.Name == "" {
		name, err := os.Hostname()
		if err != nil {
			return nil, fmt.Errorf("cluster.name: %w", err)
		}
		n.Name = name
	}
	if n.Alone {
		return nil, nil
	}
	for i, k := range n.Keys {
		if len(k) != 32 {
			return nil, fmt.Errorf("cluster.key: key %d has %d bytes, want 32", i+1, len(k))
		}
	}
	keyless := len(n.Keys) == 0
	if err := n.fillAddresses(keyless); err != nil {
		return nil, err
	}
	var id *linkIdentity
	var err error
	switch {
	case n.TLS != TLSFiles{}:
		id, err = loadIdentity(n.TLS)
	case !keyless:
		id, err = deriveIdentity(n.Name, n.Cluster, n.Keys)
	}
	if err != nil {
		return nil, err
	}
	if keyless { // gossip would not be encrypted
		if err := checkLoopback("cluster.gossip", n.Gossip); err != nil {
			return nil, err
		}
	}
	if id == nil {
		if err := checkLoopback("cluster.links", n.Links); err != nil {
			return nil, err
		}
	}
	return id, nil
}

// fillAddresses fills in the addresses that are not set. Without a key, gossip listens on loopback. With one it listens on the private
// address, or on all addresses if Advertise is set. Links listen on the host of gossip.
func (n *Node) fillAddresses(keyless bool) error {
	if n.Gossip == "" {
		host := ""
		if keyless {
			host = "127.0.0.1"
		} else if n.Advertise == "" {
			ip, err := n.defaultGossipHost()
			if err != nil {
				return fmt.Errorf("cluster.gossip is not set, and %w: set cluster.advertise to the address at which the other relays reach this one", err)
			}
			host = ip.String()
		}
		n.Gossip = net.JoinHostPort(host, strconv.Itoa(defaultGossipPort))
	}
	n.advertiseJoined()
	if n.Links == "" {
		host, _, err := net.SplitHostPort(n.Gossip)
		if err != nil {
			return fmt.Errorf("cluster.gossip %q: %w", n.Gossip, err)
		}
		n.Links = net.JoinHostPort(host, strconv.Itoa(defaultLinksPort))
	}
	return nil
}

// checkLoopback returns an error if other machines can reach the address.
func checkLoopback(field, address string) error {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return fmt.Errorf("%s %q: %w", field, address, err)
	}
	if ip, err := netip.ParseAddr(host); err == nil && ip.IsLoopback() || host == "localhost" {
		return nil
	}
	return fmt.Errorf("%s is %s: without cluster.key anybody there could read and inject events, "+
		"so it must be a loopback address; \"freshet key\" prints a key", field, address)
}

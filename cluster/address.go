package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// A relay with a key listens by default on the address of this machine that cluster.join names, since the others dial it. Otherwise it
// listens on the private address, where strangers cannot reach it. If there are several, the operator must choose. DNS alone never
// makes it listen on a public address.

// interfaceAddress is an address of a network interface.
type interfaceAddress struct {
	netip.Addr
	interfaceName string
	network       netip.Prefix
}

// carrierNAT is the shared address space (RFC 6598), which overlay networks use.
var carrierNAT = netip.MustParsePrefix("100.64.0.0/10")

func isPrivate(ip netip.Addr) bool { return ip.IsPrivate() || carrierNAT.Contains(ip) }

// hostBridge matches the interfaces that Docker, Podman, LXC, Incus and libvirt create for a machine's own containers and guests. Other
// machines cannot reach their addresses, and often have the same ones.
var hostBridge = regexp.MustCompile(`^((docker|podman|cni-podman|nerdctl|lxcbr|lxdbr|incusbr|virbr)\d+|docker_gwbridge|br-[0-9a-f]{12})$`)

// A bridgeError says that the machine's only private address is on a hostBridge.
type bridgeError struct{ bridge interfaceAddress }

func (e bridgeError) Error() string {
	return fmt.Sprintf("this machine has no private address but %v on %s, which other machines cannot reach", e.bridge.Addr, e.bridge.interfaceName)
}

// servesJoin reports whether the bridge may do all the same: the relay joins nobody, or one of the machine's own containers.
func (e bridgeError) servesJoin(join []string) bool {
	return len(join) == 0 || slices.ContainsFunc(join, func(address string) bool {
		ip, ok := literalAddress(address)
		return ok && e.bridge.network.Contains(ip)
	})
}

// literalAddress returns the IP address of HOST or HOST:PORT; ok is false if the host is a name.
func literalAddress(address string) (_ netip.Addr, ok bool) {
	if host, _, err := net.SplitHostPort(address); err == nil {
		address = host
	}
	ip, err := netip.ParseAddr(strings.Trim(address, "[]"))
	return ip, err == nil
}

// privateAddress returns the address of this machine at which the other relays probably reach it.
func privateAddress() (netip.Addr, error) {
	local, err := localAddresses()
	if err != nil {
		return netip.Addr{}, err
	}
	return choosePrivate(local, routedAddresses())
}

// localAddresses returns the addresses of the interfaces that are up.
func localAddresses() ([]interfaceAddress, error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	var local []interfaceAddress
	for _, i := range interfaces {
		if i.Flags&net.FlagUp == 0 {
			continue
		}
		addrs, err := i.Addrs()
		if err != nil {
			return nil, err
		}
		for _, a := range addrs {
			if prefix, err := netip.ParsePrefix(a.String()); err == nil {
				local = append(local, interfaceAddress{prefix.Addr(), i.Name, prefix})
			}
		}
	}
	return local, nil
}

// joinedAddress returns the address of this machine that Node.Join names; ok is false if it names none.
func (n *Node) joinedAddress() (_ netip.Addr, ok bool) {
	local, _ := localAddresses() // privateAddress reports the error
	private, _ := privateAddress()
	return chooseJoined(n.Network, n.Join, local, private)
}

// chooseJoined returns a local address that join names, directly or through DNS. Of several it prefers the usual
// choice, and then IPv4. Loopback does not count, nor does a public address or a hostBridge that only a name gives:
// many systems resolve their own name to one of those, while the other machines resolve it to the private address.
func chooseJoined(network Network, join []string, local []interfaceAddress, usual netip.Addr) (_ netip.Addr, ok bool) {
	isUnusual := func(a interfaceAddress) bool { return a.IsGlobalUnicast() && a.Addr != usual }
	if !slices.ContainsFunc(local, isUnusual) {
		return netip.Addr{}, false // there is no choice, so the start need not wait for DNS
	}
	found := make([][]netip.AddrPort, len(join))
	var lookups sync.WaitGroup
	for i, address := range join {
		lookups.Go(func() { found[i], _ = lookUp(context.Background(), network, address, defaultGossipPort) }) // joining reports errors
	}
	lookups.Wait()
	var own []netip.Addr
	for i, address := range join {
		_, isLiteral := literalAddress(address)
		for _, a := range local {
			isNamed := slices.ContainsFunc(found[i], func(at netip.AddrPort) bool { return at.Addr() == a.Addr })
			isForPeers := isPrivate(a.Addr) && !hostBridge.MatchString(a.interfaceName)
			if isNamed && a.IsGlobalUnicast() && (isLiteral || isForPeers) {
				own = append(own, a.Addr)
			}
		}
	}
	switch {
	case len(own) == 0:
		return netip.Addr{}, false
	case slices.Contains(own, usual):
		return usual, true
	}
	return slices.MinFunc(own, netip.Addr.Compare), true
}

// advertiseJoined sets Advertise to the joinedAddress, if gossip listens on all addresses of its kind.
func (n *Node) advertiseJoined() {
	host, _, _ := net.SplitHostPort(n.Gossip)
	listens := net.ParseIP(host)
	if n.Advertise != "" || host != "" && !listens.IsUnspecified() {
		return
	}
	ip, ok := n.joinedAddress()
	if ok && (ip.Is4() || listens.To4() == nil) {
		n.Advertise = ip.String()
	}
}

// defaultGossipHost is joinedAddress, or privateAddress, or a bridge's address for a relay that may be content with it.
func (n *Node) defaultGossipHost() (netip.Addr, error) {
	if ip, ok := n.joinedAddress(); ok {
		if !isPrivate(ip) {
			n.Log.Warn("listening for relays on a public address, because cluster.join has it: admit only relays in the firewall", "address", ip)
		}
		return ip, nil
	}
	ip, err := privateAddress()
	if only, ok := errors.AsType[bridgeError](err); ok && only.servesJoin(n.Join) {
		n.Log.Warn("listening for relays on a bridge of this machine: set cluster.advertise if relays on other machines must reach this one",
			"address", only.bridge.Addr, "interface", only.bridge.interfaceName)
		return only.bridge.Addr, nil
	}
	return ip, err
}

// routedAddresses returns the addresses from which this machine reaches the internet. It sends nothing: connecting a UDP socket only
// looks up the route.
func routedAddresses() []netip.Addr {
	var list []netip.Addr
	for _, to := range [...]string{"198.51.100.1:9", "[2001:db8::1]:9"} { // addresses for documentation (RFC 5737, RFC 3849)
		if c, err := net.Dial("udp", to); err == nil {
			list = append(list, c.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap())
			c.Close()
		}
	}
	return list
}

// choosePrivate returns the private address on the route to the internet, or else the only private one that is not on a hostBridge.
// It prefers IPv4.
func choosePrivate(local []interfaceAddress, routed []netip.Addr) (netip.Addr, error) {
	private := slices.DeleteFunc(slices.Clone(local), func(a interfaceAddress) bool { return !isPrivate(a.Addr) })
	for _, r := range routed {
		if slices.ContainsFunc(private, func(a interfaceAddress) bool { return a.Addr == r }) {
			return r, nil
		}
	}
	reachable := slices.DeleteFunc(slices.Clone(private), func(a interfaceAddress) bool { return hostBridge.MatchString(a.interfaceName) })
	if len(reachable) == 0 && len(private) > 0 {
		return netip.Addr{}, bridgeError{private[0]}
	}
	private = reachable
	if slices.ContainsFunc(private, func(a interfaceAddress) bool { return a.Is4() }) {
		private = slices.DeleteFunc(private, func(a interfaceAddress) bool { return !a.Is4() })
	}
	switch len(private) {
	case 0:
		return netip.Addr{}, errors.New("this machine has no private address")
	case 1:
		return private[0].Addr, nil
	}
	names := make([]string, len(private))
	for i, a := range private {
		names[i] = fmt.Sprintf("%v on %s", a.Addr, a.interfaceName)
	}
	return netip.Addr{}, fmt.Errorf("this machine has several private addresses (%s)", strings.Join(names, ", "))
}

// findAdvertised returns the gossip address that other relays are told. That is Node.Advertise, or else the address that this relay
// listens on. If it listens on all addresses, it is the private one, or else the one on the route to the internet.
func findAdvertised(ctx context.Context, network Network, listens netip.AddrPort, advertise string) (netip.AddrPort, error) {
	if advertise != "" {
		found, err := lookUp(ctx, network, advertise, listens.Port())
		if err != nil {
			return netip.AddrPort{}, fmt.Errorf("cluster.advertise: %w", err)
		}
		return found[0], nil
	}
	if !listens.Addr().IsUnspecified() {
		return listens, nil
	}
	private, err := privateAddress()
	for _, ip := range append([]netip.Addr{private}, routedAddresses()...) {
		if ip.IsValid() && (ip.Is4() || !listens.Addr().Is4()) {
			return netip.AddrPortFrom(ip, listens.Port()), nil
		}
	}
	return netip.AddrPort{}, fmt.Errorf("cluster.gossip listens on every address, and %w: set cluster.advertise to the address at which the other relays reach this one", err)
}

// lookUp returns the addresses of HOST or HOST:PORT. port is the default.
func lookUp(ctx context.Context, network Network, address string, port uint16) ([]netip.AddrPort, error) {
	host := strings.Trim(address, "[]")
	if h, text, err := net.SplitHostPort(address); err == nil {
		n, err := strconv.ParseUint(text, 10, 16)
		if err != nil || n == 0 {
			return nil, fmt.Errorf("%q: the port must be a number from 1 to 65535", address)
		}
		host, port = h, uint16(n)
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.AddrPort{netip.AddrPortFrom(ip, port)}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	found, err := network.Resolve(ctx, host)
	if err == nil && len(found) == 0 {
		err = fmt.Errorf("%q has no address", host)
	}
	list := make([]netip.AddrPort, len(found))
	for i, ip := range found {
		list[i] = netip.AddrPortFrom(ip.Unmap(), port)
	}
	return list, err
}

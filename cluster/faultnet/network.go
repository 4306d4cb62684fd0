package faultnet

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// Network has hosts, and the paths between them. Its methods may be called at any time from any goroutine.
type Network struct {
	mu    sync.Mutex // guards what follows; not held while calling a host
	hosts map[string]*Host
	addrs map[netip.Addr]*Host
	paths map[[2]string]*path // from, to
}

// New returns a network without hosts.
func New() *Network {
	return &Network{hosts: map[string]*Host{}, addrs: map[netip.Addr]*Host{}, paths: map[[2]string]*path{}}
}

// Host returns the host of that name. It makes a new one if there is none, or if that was killed; the new one has the same address.
func (n *Network) Host(name string) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	old := n.hosts[name]
	if old != nil && !old.isDead() {
		return old
	}
	count := len(n.hosts) + 1
	h := &Host{
		net: n, name: name, addr: netip.AddrFrom4([4]byte{127, 1, byte(count >> 8), byte(count)}),
		dead: make(chan struct{}), listeners: map[uint16]*listener{}, packets: map[uint16]*packetConn{}, conns: map[*conn]bool{},
	}
	if old != nil {
		h.addr = old.addr
	}
	n.hosts[name], n.addrs[h.addr] = h, h
	return h
}

// find returns the host with an address or a name.
func (n *Network) find(host string) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	if h := n.hosts[host]; h != nil {
		return h
	}
	addr, err := netip.ParseAddr(host)
	if err != nil {
		return nil
	}
	return n.addrs[addr.Unmap()]
}

// Cut blocks the paths from the hosts in from to those in to; nil means all hosts. The other direction is not affected.
func (n *Network) Cut(from, to []string) {
	n.change(from, to, func(f *fault) { f.cut = true })
}

// Partition cuts both directions between two groups.
func (n *Network) Partition(a, b []string) {
	n.Cut(a, b)
	n.Cut(b, a)
}

// Heal ends all cuts.
func (n *Network) Heal() {
	n.change(nil, nil, func(f *fault) { f.cut = false })
}

// Delay delays what from sends to to, by up to jitter more. Packets may then overtake one another.
func (n *Network) Delay(from, to []string, delay, jitter time.Duration) {
	n.change(from, to, func(f *fault) { f.delay, f.jitter = delay, jitter })
}

// Throttle limits each connection on these paths to so many bytes a second; 0: no limit. Its writer can
// be a quarter of a second ahead of the wire.
func (n *Network) Throttle(from, to []string, bytesPerSecond int) {
	n.change(from, to, func(f *fault) { f.rate = bytesPerSecond })
}

// Drop loses a share, from 0 to 1, of the packets from from to to. Connections lose nothing.
func (n *Network) Drop(from, to []string, share float64) {
	n.change(from, to, func(f *fault) { f.loss = share })
}

// Pause stops all that a host sends and receives, without loss, until Resume. The program behind it runs on, and sees everybody else
// silent.
func (n *Network) Pause(name string) { n.pause(name, true) }

// Resume ends Pause. What was sent meanwhile arrives.
func (n *Network) Resume(name string) {
	n.pause(name, false)
	if h := n.find(name); h != nil {
		h.deliverHeld()
	}
}

func (n *Network) pause(name string, on bool) {
	n.change([]string{name}, nil, func(f *fault) { f.paused[0] = on })
	n.change(nil, []string{name}, func(f *fault) { f.paused[1] = on })
}

// Kill resets a host's connections and closes its ports, as the end of its process would.
func (n *Network) Kill(name string) {
	if h := n.find(name); h != nil {
		h.kill()
	}
}

// Stats returns what the path between two hosts has carried.
func (n *Network) Stats(from, to string) Stats { return n.path(from, to).stats() }

// Total returns the sum of all paths' Stats.
func (n *Network) Total() Stats {
	n.mu.Lock()
	defer n.mu.Unlock()
	var sum Stats
	for _, p := range n.paths {
		s := p.stats()
		sum.Packets += s.Packets
		sum.PacketBytes += s.PacketBytes
		sum.Lost += s.Lost
		sum.Streams += s.Streams
		sum.StreamBytes += s.StreamBytes
		sum.Held += s.Held
	}
	return sum
}

func (n *Network) path(from, to string) *path {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.pathLocked(from, to)
}

func (n *Network) pathLocked(from, to string) *path {
	key := [2]string{from, to}
	p := n.paths[key]
	if p == nil {
		p = newPath()
		n.paths[key] = p
	}
	return p
}

// change changes the state of the paths between two groups. Hosts have no path to themselves.
func (n *Network) change(from, to []string, do func(*fault)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if from == nil {
		from = slices.Collect(maps.Keys(n.hosts))
	}
	if to == nil {
		to = slices.Collect(maps.Keys(n.hosts))
	}
	for _, a := range from {
		for _, b := range to {
			if a == b {
				continue
			}
			p := n.pathLocked(a, b)
			old := p.state.Load()
			next := *old
			do(&next)
			next.changed = make(chan struct{})
			p.state.Store(&next)
			close(old.changed)
		}
	}
}

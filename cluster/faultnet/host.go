package faultnet

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"syscall"
	"time"
)

const (
	backlog   = 128   // connections that wait to be accepted
	firstPort = 32768 // of those for dialers and for port 0
)

// Host is one machine. It implements cluster.Network.
type Host struct {
	// static after construction
	net  *Network
	name string
	addr netip.Addr
	dead chan struct{} // closed by kill, under mu

	mu        sync.Mutex // guards what follows; not held while calling the network
	ports     uint16     // number of ports given out
	listeners map[uint16]*listener
	packets   map[uint16]*packetConn
	conns     map[*conn]bool
	held      []func() // packets to deliver after a pause
}

// Addr returns the host's address. It is a loopback address, so that a cluster without a key may use it.
func (h *Host) Addr() netip.Addr { return h.addr }

func (h *Host) isDead() bool {
	select {
	case <-h.dead:
		return true
	default:
		return false
	}
}

// Connections returns how many connections are open at this host, those of gossip included.
func (h *Host) Connections() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.conns)
}

// Resolve resolves the names of hosts.
func (h *Host) Resolve(_ context.Context, host string) ([]netip.Addr, error) {
	if x := h.net.find(host); x != nil {
		return []netip.Addr{x.addr}, nil
	}
	return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
}

// Listen listens on the host's own address. It uses only the port of address; 0 means any.
func (h *Host) Listen(_ context.Context, network, address string) (net.Listener, error) {
	_, port, err := splitAddress(address)
	if err != nil {
		return nil, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	l := &listener{host: h, port: h.port(port), accepted: make(chan *conn, backlog), closed: make(chan struct{})}
	if h.isDead() || h.listeners[l.port] != nil {
		return nil, &net.OpError{Op: "listen", Net: network, Addr: l.Addr(), Err: syscall.EADDRINUSE}
	}
	h.listeners[l.port] = l
	return l, nil
}

func splitAddress(address string) (host string, port uint16, err error) {
	host, text, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0, err
	}
	number, err := strconv.ParseUint(text, 10, 16)
	return host, uint16(number), err
}

// port returns want, or a free port if that is 0. mu is held.
func (h *Host) port(want uint16) uint16 {
	for want == 0 || want >= firstPort && h.listeners[want] != nil {
		want = firstPort + h.ports%(1<<15)
		h.ports++
	}
	return want
}

// Dial connects to a host, by its address or name.
func (h *Host) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := h.dial(ctx, address)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: fmt.Errorf("%s: %w", address, err)}
	}
	return c, nil
}

func (h *Host) dial(ctx context.Context, address string) (*conn, error) {
	name, port, err := splitAddress(address)
	if err != nil {
		return nil, err
	}
	to := h.net.find(name)
	if to == nil {
		return nil, syscall.EHOSTUNREACH
	}
	there, back := h.net.path(h.name, to.name), h.net.path(to.name, h.name)
	// SYN and SYN-ACK are sent again until they arrive.
	for _, p := range [...]*path{there, back} {
		if err := h.waitForPath(ctx, p); err != nil {
			return nil, err
		}
	}
	if to = h.net.find(name); to == nil {
		return nil, syscall.EHOSTUNREACH
	}
	to.mu.Lock()
	l := to.listeners[port]
	to.mu.Unlock()
	if l == nil || to.isDead() {
		return nil, syscall.ECONNREFUSED
	}
	h.mu.Lock()
	from := netip.AddrPortFrom(h.addr, h.port(0))
	h.mu.Unlock()
	near, far := newConns(h, to, from, netip.AddrPortFrom(to.addr, l.port), there, back)
	if !h.addConn(near) || !to.addConn(far) {
		near.reset()
		return nil, syscall.ECONNREFUSED
	}
	select {
	case l.accepted <- far:
		there.streams.Add(1)
		return near, nil
	default:
		near.Close()
		return nil, syscall.ECONNREFUSED
	}
}

// waitForPath waits until a path is not blocked, and then for its delay.
func (h *Host) waitForPath(ctx context.Context, p *path) error {
	for {
		f := p.state.Load()
		if !f.blocked() {
			if late := f.randomDelay(); late > 0 {
				select {
				case <-time.After(late):
				case <-ctx.Done():
					return context.Cause(ctx)
				}
			}
			return nil
		}
		select {
		case <-f.changed:
		case <-h.dead:
			return syscall.ENETDOWN
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// addConn notes a connection, which kill resets. It returns false if the host is dead.
func (h *Host) addConn(c *conn) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.isDead() {
		return false
	}
	h.conns[c] = true
	return true
}

func (h *Host) removeConn(c *conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.conns, c)
}

func (h *Host) kill() {
	h.mu.Lock()
	if h.isDead() {
		h.mu.Unlock()
		return
	}
	conns := h.conns
	h.conns = map[*conn]bool{}
	h.held = nil
	close(h.dead)
	h.mu.Unlock()
	for c := range conns {
		c.reset()
	}
}

// hold keeps a packet until the host's pause ends. It returns false if there are too many.
func (h *Host) hold(deliver func()) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.held) >= packetBuffer {
		return false
	}
	h.held = append(h.held, deliver)
	return true
}

func (h *Host) deliverHeld() {
	h.mu.Lock()
	held := h.held
	h.held = nil
	h.mu.Unlock()
	for _, deliver := range held {
		deliver()
	}
}

// listener is an open port. If its host is killed, Accept blocks until Close.
type listener struct {
	host     *Host
	port     uint16
	accepted chan *conn
	once     sync.Once
	closed   chan struct{}
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case <-l.closed:
		return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
	case c := <-l.accepted:
		return c, nil
	}
}

// Close resets connections that nobody has accepted.
func (l *listener) Close() error {
	l.once.Do(func() {
		l.host.mu.Lock()
		if l.host.listeners[l.port] == l {
			delete(l.host.listeners, l.port)
		}
		l.host.mu.Unlock()
		close(l.closed)
	})
	for {
		select {
		case c := <-l.accepted:
			c.reset()
		default:
			return nil
		}
	}
}

func (l *listener) Addr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(l.host.addr, l.port))
}

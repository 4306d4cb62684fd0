package faultnet

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"
)

// packetBuffer is how many packets wait for a slow reader, about as in a kernel's socket buffer.
const packetBuffer = 512

// packetConn is an open port for packets.
type packetConn struct {
	host *Host
	at   netip.AddrPort
	in   chan packet
	once sync.Once
	done chan struct{} // closed by Close
}

type packet struct {
	data []byte
	from netip.AddrPort
}

// ListenPacket opens a port of the host's own address. It uses only the port of address; 0 means any.
func (h *Host) ListenPacket(_ context.Context, network, address string) (net.PacketConn, error) {
	_, port, err := splitAddress(address)
	if err != nil {
		return nil, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	c := &packetConn{
		host: h, at: netip.AddrPortFrom(h.addr, h.port(port)), in: make(chan packet, packetBuffer), done: make(chan struct{}),
	}
	if h.isDead() || h.packets[c.at.Port()] != nil {
		return nil, &net.OpError{Op: "listen", Net: network, Addr: c.LocalAddr(), Err: syscall.EADDRINUSE}
	}
	h.packets[c.at.Port()] = c
	return c, nil
}

func (c *packetConn) LocalAddr() net.Addr { return net.UDPAddrFromAddrPort(c.at) }

func (c *packetConn) ReadFrom(b []byte) (int, net.Addr, error) {
	select {
	case p := <-c.in:
		return copy(b, p.data), net.UDPAddrFromAddrPort(p.from), nil
	case <-c.done:
		return 0, nil, &net.OpError{Op: "read", Net: "udp", Addr: c.LocalAddr(), Err: net.ErrClosed}
	}
}

func (c *packetConn) Close() error {
	c.once.Do(func() {
		c.host.mu.Lock()
		if c.host.packets[c.at.Port()] == c {
			delete(c.host.packets, c.at.Port())
		}
		c.host.mu.Unlock()
		close(c.done)
	})
	return nil
}

// Deadlines are not supported.
func (c *packetConn) SetDeadline(time.Time) error      { return errors.ErrUnsupported }
func (c *packetConn) SetReadDeadline(time.Time) error  { return errors.ErrUnsupported }
func (c *packetConn) SetWriteDeadline(time.Time) error { return errors.ErrUnsupported }

// WriteTo sends a packet. A lost packet is not an error.
func (c *packetConn) WriteTo(b []byte, addr net.Addr) (int, error) {
	host, port, err := splitAddress(addr.String())
	if err != nil {
		return 0, err
	}
	to := c.host.net.find(host)
	if to == nil {
		return len(b), nil
	}
	way := c.host.net.path(c.host.name, to.name)
	f := way.state.Load()
	if f.cut || f.loss > 0 && rand.Float64() < f.loss {
		way.lost.Add(1)
		return len(b), nil
	}
	p := packet{append([]byte(nil), b...), c.at}
	deliver := func() { c.host.deliver(p, to, port, way) }
	if late := f.randomDelay(); late > 0 {
		time.AfterFunc(late, deliver)
	} else {
		deliver()
	}
	return len(b), nil
}

// deliver hands a packet that has crossed its path to the port.
func (h *Host) deliver(p packet, to *Host, port uint16, way *path) {
	f := way.state.Load()
	for i, x := range [...]*Host{h, to} {
		if f.paused[i] {
			way.held.Add(1)
			if !x.hold(func() { h.deliver(p, to, port, way) }) {
				way.lost.Add(1)
			}
			return
		}
	}
	to.mu.Lock()
	there := to.packets[port]
	to.mu.Unlock()
	if there == nil || to.isDead() || f.cut || h.isDead() {
		way.lost.Add(1)
		return
	}
	select {
	case there.in <- p:
		way.packets.Add(1)
		way.packetBytes.Add(uint64(len(p.data)))
	default:
		way.lost.Add(1)
	}
}

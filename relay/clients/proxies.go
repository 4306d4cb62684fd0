package clients

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"iter"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/pires/go-proxyproto"
)

// nginx writes an IPv4 client as TCP6 where it reaches the relay over IPv6.
func init() { proxyproto.V1AcceptIPv4InTCP6 = true }

// Proxies are addresses and networks that may name the clients of their connections and requests. Nobody else may.
type Proxies []netip.Prefix

// Has reports whether addr is one of them.
func (p Proxies) Has(addr netip.Addr) bool {
	addr = plain(addr)
	return slices.ContainsFunc(p, func(network netip.Prefix) bool { return network.Contains(addr) })
}

// Client returns the client of a request, in the form of http.Request.RemoteAddr: remote, or if that is a proxy the right-most address in
// X-Forwarded-For or Forwarded (RFC 7239) that is not one. A proxy writes one of these headers, and may pass the other one on as its client
// wrote it. So if they name different clients, neither counts. A Forwarded of proxies alone names no client.
func (p Proxies) Client(remote string, h http.Header) string {
	if len(p) == 0 {
		return remote
	}
	if at, err := netip.ParseAddrPort(remote); err != nil || !p.Has(at.Addr()) {
		return remote
	}
	x, forwarded := p.last(forwardedFor(h)), p.last(forwardedNodes(h))
	switch {
	case !x.IsValid():
		x = forwarded
	case !forwarded.IsValid(), forwarded.Addr() == x.Addr(), p.Has(forwarded.Addr()) && !p.Has(x.Addr()):
	default:
		return remote
	}
	if !x.IsValid() {
		return remote
	}
	return x.String()
}

// last returns the first address of a chain that is not a proxy; if all are proxies, the last one, which is farthest away. The chain ends
// at anything that is not an address.
func (p Proxies) last(chain iter.Seq[string]) (client netip.AddrPort) {
	for node := range chain {
		at, ok := parseNode(node)
		if !ok {
			break
		}
		if client = at; !p.Has(at.Addr()) {
			break
		}
	}
	return client
}

// forwardedFor returns the addresses in X-Forwarded-For, nearest first.
func forwardedFor(h http.Header) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, line := range slices.Backward(h["X-Forwarded-For"]) {
			for more := true; more; {
				var node string
				if line, node, more = cutLast(line, ','); !yield(node) {
					return
				}
			}
		}
	}
}

// forwardedNodes returns the for parameters in Forwarded, nearest first.
func forwardedNodes(h http.Header) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, line := range slices.Backward(h["Forwarded"]) {
			for more := true; more; {
				var element, node string
				line, element, more = cutLast(line, ',')
				for other := true; other; {
					var pair string
					element, pair, other = cutLast(element, ';')
					if name, value, _ := strings.Cut(pair, "="); strings.EqualFold(strings.TrimSpace(name), "for") {
						node = value
					}
				}
				if !yield(node) {
					return
				}
			}
		}
	}
}

// cutLast cuts text at the last separator that is not quoted.
func cutLast(text string, separator byte) (before, after string, found bool) {
	quoted := false
	for i := len(text) - 1; i >= 0; i-- {
		switch {
		case text[i] == '"':
			quoted = !quoted
		case text[i] == separator && !quoted:
			return text[:i], text[i+1:], true
		}
	}
	return "", text, false
}

// parseNode parses an address, with or without brackets and a port.
func parseNode(text string) (netip.AddrPort, bool) {
	text = strings.Trim(text, " \t\"")
	if at, err := netip.ParseAddrPort(text); err == nil {
		return netip.AddrPortFrom(plain(at.Addr()), at.Port()), true
	}
	addr, err := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(text, "["), "]"))
	return netip.AddrPortFrom(plain(addr), 0), err == nil
}

// ReadHeader reads the PROXY protocol's header, version 1 or 2, if a connection begins with one. It returns the client that the header
// names, or nil, and the bytes after it that were read already.
func ReadHeader(r io.Reader) (client net.Addr, rest []byte, err error) {
	reader := bufio.NewReaderSize(r, 512)
	header, err := proxyproto.Read(reader)
	if err != nil && !errors.Is(err, proxyproto.ErrNoProxyProtocol) {
		return nil, nil, err
	}
	if err == nil && header.Command.IsProxy() {
		if source, _, ok := header.TCPAddrs(); ok {
			client = source
		}
	}
	rest, _ = reader.Peek(reader.Buffered())
	return client, bytes.Clone(rest), nil
}

// AddrOf returns the IP address of a connection's peer; the zero Addr if it has none.
func AddrOf(peer net.Addr) netip.Addr {
	switch a := peer.(type) {
	case *net.TCPAddr:
		return plain(a.AddrPort().Addr())
	case *net.UDPAddr:
		return plain(a.AddrPort().Addr())
	}
	return netip.Addr{}
}

// ParseAddr is AddrOf for an address as in http.Request.RemoteAddr.
func ParseAddr(remote string) netip.Addr {
	at, _ := netip.ParseAddrPort(remote)
	return plain(at.Addr())
}

// plain returns the form in which addresses are compared.
func plain(addr netip.Addr) netip.Addr { return addr.Unmap().WithZone("") }

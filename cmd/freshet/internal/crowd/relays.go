//go:build linux

package crowd

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"

	"freshet/cmd/freshet/internal/measure"
)

const (
	resolveEvery = 30 * time.Second
	dialTimeout  = 10 * time.Second
)

// A relay is one address of a URL.
type relay struct {
	base    *url.URL
	address string // IP:PORT
}

// relays has the addresses of all URLs.
type relays struct {
	urls    []string
	current atomic.Pointer[[]*relay] // never empty
}

func findRelays(ctx context.Context, urls []string) (*relays, error) {
	r := &relays{urls: urls}
	return r, r.resolve(ctx)
}

func (r *relays) all() []*relay { return *r.current.Load() }

func (r *relays) resolve(ctx context.Context) error {
	var list []*relay
	for _, text := range r.urls {
		base, err := url.Parse(text)
		if err != nil {
			return err
		}
		ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", base.Hostname())
		if err != nil {
			return fmt.Errorf("-url %s: %w", text, err)
		}
		port := cmp.Or(base.Port(), map[string]string{"http": "80", "https": "443"}[base.Scheme])
		for _, ip := range ips {
			list = append(list, &relay{base, net.JoinHostPort(ip.Unmap().String(), port)})
		}
	}
	slices.SortStableFunc(list, func(a, b *relay) int { return cmp.Compare(a.address, b.address) }) // DNS rotates them
	r.current.Store(&list)
	return nil
}

// refresh follows changes in DNS until ctx ends.
func (r *relays) refresh(ctx context.Context) {
	for sleep(ctx, resolveEvery) {
		_ = r.resolve(ctx) // the known addresses stay
	}
}

// first returns the relays in the order in which a new viewer tries them: its own by round-robin, then the others.
func (r *relays) first(viewer int) []*relay {
	all := r.all()
	list := r.after(all[viewer%len(all)])
	slices.Reverse(list)
	return list
}

// after returns the relays in the order in which to try them: at random, with the one that was left last.
func (r *relays) after(left *relay) []*relay {
	list := slices.DeleteFunc(slices.Clone(r.all()), func(x *relay) bool { return x.address == left.address })
	rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return append(list, left)
}

// A dialError says that an address accepts no connection. A browser then tries the next one at once.
type dialError struct{ error }

func (e dialError) Unwrap() error { return e.error }

// connect returns a transport with one connection to a relay, for the reader with that number. sessions may be nil.
func (r *run) connect(ctx context.Context, at *relay, number int, sessions tls.ClientSessionCache) (_ http.RoundTripper, release func(), _ error) {
	secure := &tls.Config{ServerName: at.base.Hostname(), InsecureSkipVerify: r.Insecure, ClientSessionCache: sessions}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if r.Protocol == "h3" {
		return connectQUIC(ctx, at, secure)
	}
	host, _, _ := net.SplitHostPort(at.address)
	conn, err := measure.Dialer(host, number).DialContext(ctx, "tcp", at.address)
	if err != nil {
		return nil, nil, dialError{err}
	}
	transport := &tcpTransport{conn: conn, protocol: r.Protocol}
	if at.base.Scheme == "https" {
		transport.secure = secure
	}
	return transport, func() { conn.Close() }, nil
}

func connectQUIC(ctx context.Context, at *relay, secure *tls.Config) (_ http.RoundTripper, release func(), _ error) {
	secure.NextProtos = []string{http3.NextProtoH3}
	config := &quic.Config{
		KeepAlivePeriod:   15 * time.Second,
		InitialPacketSize: 1200, // the default does not fit a tunnel with an MTU of 1,280
	}
	conn, err := quic.DialAddr(ctx, at.address, secure, config)
	if err != nil {
		return nil, nil, dialError{err}
	}
	release = func() { _ = conn.CloseWithError(quic.ApplicationErrorCode(http3.ErrCodeNoError), "") }
	return (&http3.Transport{DisableCompression: true}).NewClientConn(conn), release, nil
}

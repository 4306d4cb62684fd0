package node

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quic-go/quic-go"

	"freshet/cluster/faultnet"
	"freshet/cmd/freshet/child"
	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/tools/faultproxy"
)

// An acmeStage has relays behind a round-robin balancer, through which Pebble validates.
type acmeStage struct {
	*testing.T
	ca      *pebble
	toCA    *faultproxy.Proxy
	network *faultnet.Network
	log     *child.Transcript
	relays  map[string]*testNode
	backend atomic.Pointer[[]string] // the balancer's addresses

	handshakes, expired map[string]int // by protocol
}

func newACMEStage(t *testing.T, validSeconds int) *acmeStage {
	s := &acmeStage{T: t, ca: startPebble(t, validSeconds), network: faultnet.New(), log: child.NewTranscript(),
		relays: map[string]*testNode{}, handshakes: map[string]int{}, expired: map[string]int{}}
	listen := func(address string) net.Listener {
		l, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	var dialer net.Dialer
	var turn atomic.Int32
	roundRobin := func(ctx context.Context, network, _ string) (net.Conn, error) {
		backend := *s.backend.Load()
		return dialer.DialContext(ctx, network, backend[int(turn.Add(1))%len(backend)])
	}
	faultproxy.Start(t, "relays:443", faultproxy.Config{Listener: listen(s.ca.relay.Listen.Public), Dial: roundRobin})
	s.toCA = faultproxy.Start(t, s.ca.address, faultproxy.Config{Listener: listen("127.0.0.1:0"), Dial: dialer.DialContext})
	return s
}

// start runs a relay with an empty folder.
func (s *acmeStage) start(name, role string) {
	c := *s.ca.relay
	c.Listen.Public, c.Drain = "127.0.0.1:0", time.Second
	c.TLS.ACME.Dir, c.TLS.ACME.URL = s.TempDir(), "https://"+s.toCA.Address()+"/dir"
	c.Cluster.Name, c.Cluster.Role, c.Cluster.Expect = name, role, 2
	c.Cluster.Gossip, c.Cluster.Links, c.Cluster.Join = ":7946", ":7947", []string{"a", "b", "c"}
	c.Cluster.Key = []string{config.FormatKey([32]byte{1})}
	log := slog.New(slog.NewTextHandler(s.log, &slog.HandlerOptions{Level: slog.LevelDebug})).With("relay", name)
	s.relays[name] = startNodeWith(s.T, &c, Options{Log: log, Network: s.network.Host(name)})
	s.Cleanup(func() { s.wantKeysNotLogged(c.TLS.ACME.Dir) })
}

func (s *acmeStage) wantKeysNotLogged(dir string) {
	files, _ := filepath.Glob(filepath.Join(dir, "*", "relay.test"))
	if len(files) != 1 {
		s.Errorf("stored certificates: %q", files)
		return
	}
	text, _ := os.ReadFile(files[0])
	firstLine := strings.Split(string(text), "\n")[1]
	for _, secret := range []string{firstLine, base64.StdEncoding.EncodeToString(text[:90])} {
		if strings.Contains(s.log.String(), secret) {
			s.Error("the log has a private key")
		}
	}
}

func (s *acmeStage) balance(names ...string) {
	var addresses []string
	for _, name := range names {
		addresses = append(addresses, s.relays[name].listeners.public.Addr().String())
	}
	s.backend.Store(&addresses)
}

// handshake returns the certificate that a relay serves. An expiry is only counted, since it depends on
// the machine's speed. The tests of package acme check the deadlines, in virtual time.
func (s *acmeStage) handshake(name, protocol string) (leaf *x509.Certificate) {
	address := s.relays[name].listeners.public.Addr().String()
	secure := &tls.Config{ServerName: "relay.test", RootCAs: s.ca.roots, NextProtos: []string{protocol}}
	state, err := dialTLS(s.Context(), address, secure)
	s.handshakes[protocol]++
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		s.expired[protocol]++
		return invalid.Cert
	}
	if err != nil {
		s.Fatalf("%s at %s: %v", protocol, name, err)
	}
	return state.PeerCertificates[0]
}

func dialTLS(ctx context.Context, address string, secure *tls.Config) (tls.ConnectionState, error) {
	if secure.NextProtos[0] == "h3" {
		conn, err := quic.DialAddr(ctx, address, secure, &quic.Config{HandshakeIdleTimeout: time.Minute})
		if err != nil {
			return tls.ConnectionState{}, err
		}
		defer conn.CloseWithError(0, "")
		return conn.ConnectionState().TLS, nil
	}
	conn, err := tls.Dial("tcp", address, secure)
	if err != nil {
		return tls.ConnectionState{}, err
	}
	defer conn.Close()
	return conn.ConnectionState(), nil
}

// visitUntil makes handshakes at all relays. done gets the certificates that they have served.
func (s *acmeStage) visitUntil(what string, done func(served map[string]*x509.Certificate) bool) {
	s.Helper()
	waitUntil(s.T, what, func() bool {
		time.Sleep(200 * time.Millisecond)
		served := map[string]*x509.Certificate{}
		for name := range s.relays {
			s.handshake(name, "h2")
			served[name] = s.handshake(name, "h3")
		}
		return done(served)
	})
}

// awaitSuccessor waits until these relays serve the same certificate, other than old.
func (s *acmeStage) awaitSuccessor(what string, old *x509.Certificate, names ...string) (leaf *x509.Certificate) {
	s.Helper()
	s.visitUntil(what, func(served map[string]*x509.Certificate) bool {
		leaf = served[names[0]]
		differs := func(name string) bool { return !served[name].Equal(leaf) }
		return !leaf.Equal(old) && !slices.ContainsFunc(names, differs)
	})
	s.Logf("%s: %d orders so far", what, strings.Count(s.ca.log.String(), "Added order"))
	return leaf
}

// awaitFirstCertificates is a balancer's health check over HTTPS.
func (s *acmeStage) awaitFirstCertificates() {
	for name, n := range s.relays {
		waitUntil(s.T, name+" has a certificate", func() bool { return n.certificates.pairs()[0] != nil })
	}
}

func TestACMEClusterThroughFaults(t *testing.T) {
	t.Parallel()
	s := newACMEStage(t, 24)
	s.toCA.HoldNew(true)
	for _, name := range []string{"a", "b", "c"} {
		s.start(name, "hub")
	}
	s.start("edge", "edge")
	all := slices.Sorted(maps.Keys(s.relays))
	for name, n := range s.relays {
		waitUntil(t, name+" sees all", func() bool { return len(n.member.PeerNames()) == 3 })
	}
	s.balance(all...)
	s.toCA.HoldNew(false)
	s.awaitFirstCertificates()
	leaf := s.awaitSuccessor("the first order", nil, all...)
	leaf = s.awaitSuccessor("a renewal", leaf, all...)

	s.balance("b", "c", "edge")
	s.network.Kill("a")
	var stopping sync.WaitGroup
	defer stopping.Wait()
	stopping.Go(s.relays["a"].stop)
	delete(s.relays, "a")
	leaf = s.awaitSuccessor("a renewal with a dead relay", leaf, "b", "c", "edge")

	s.start("a", "hub")
	s.awaitFirstCertificates()
	s.balance(all...)
	s.toCA.Shut()
	before := len(s.log.String())
	s.visitUntil("the CA is missed", func(map[string]*x509.Certificate) bool {
		return strings.Contains(s.log.String()[before:], "request to the CA")
	})
	s.toCA.ForwardTo(s.ca.address)
	leaf = s.awaitSuccessor("a renewal with a wiped relay, after the CA was down", leaf, all...)
	s.wantNoDuplicates(15 * time.Second) // two thirds of the lifetime, in whole seconds

	// Each side may order.
	s.balance("b", "c")
	s.network.Partition([]string{"a", "edge"}, []string{"b", "c"})
	s.awaitSuccessor("a renewal in a partition", leaf, "b", "c")
	s.network.Heal()
	s.awaitSuccessor("the partition has healed", leaf, all...)

	t.Logf("%d certificates", strings.Count(s.ca.log.String(), "Issued certificate"))
	t.Logf("handshakes: %v; with an expired certificate: %v", s.handshakes, s.expired)
}

// wantNoDuplicates checks that no certificate was issued before its predecessor was due.
func (s *acmeStage) wantNoDuplicates(period time.Duration) {
	var expiries []time.Time
	for line := range strings.Lines(s.log.String()) {
		before, isOrdered := strings.CutSuffix(line, ` from="the CA"`+"\n")
		_, text, _ := strings.Cut(before, "expires=")
		if at, err := time.Parse(time.RFC3339, text); isOrdered && err == nil {
			expiries = append(expiries, at)
		}
	}
	if len(expiries) < 4 {
		s.Errorf("the log has %d certificates, want at least 4", len(expiries))
	}
	for i := 1; i < len(expiries); i++ {
		if gap := expiries[i].Sub(expiries[i-1]); gap < period {
			s.Errorf("certificate %d came %v after its predecessor", i+1, gap)
		}
	}
}

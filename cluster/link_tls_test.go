package cluster

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
)

// handshake runs TLS between two identities, and returns the errors of both sides.
func handshake(t *testing.T, client, server *linkIdentity, peer string) (error, error) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0") // a pipe has no buffer: both sides would wait with an alert each
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	a, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	b, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	served := make(chan error, 1)
	go func() {
		s := tls.Server(b, server.server())
		err := s.Handshake()
		if err == nil {
			_, err = s.Write([]byte{1})
		}
		b.Close()
		served <- err
	}()
	c := tls.Client(a, client.client(peer))
	err = c.Handshake()
	if err == nil {
		_, err = c.Read(make([]byte, 1)) // a server's refusal of the client's certificate comes after its handshake
	}
	a.Close()
	return err, <-served
}

func TestDerivedIdentity(t *testing.T) {
	key := func(b byte) []byte { return bytes.Repeat([]byte{b}, 32) }
	of := func(cluster, name string, keys ...[]byte) *linkIdentity {
		id, err := deriveIdentity(name, cluster, keys)
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	identity := func(name string, keys ...[]byte) *linkIdentity { return of("x", name, keys...) }
	a, _, err := deriveAuthority("x", key(1))
	if err != nil {
		t.Fatal(err)
	}
	if b, _, _ := deriveAuthority("x", key(1)); !bytes.Equal(a.Raw, b.Raw) {
		t.Error("one key, two authorities")
	}
	for _, c := range []struct {
		what           string
		client, server *linkIdentity
		peer           string
		ok             bool
	}{
		{"one key", identity("a", key(1)), identity("b", key(1)), "b", true},
		{"another name", identity("a", key(1)), identity("b", key(1)), "c", false},
		{"another cluster with the same key", of("y", "a", key(1)), identity("b", key(1)), "b", false},
		{"another key", identity("a", key(1)), identity("b", key(2)), "b", false},
		{"rotation, the new one dials", identity("a", key(2), key(1)), identity("b", key(1), key(2)), "b", true},
		{"rotation, half way", identity("a", key(2), key(1)), identity("b", key(1)), "b", false},
	} {
		cerr, serr := handshake(t, c.client, c.server, c.peer)
		if ok := cerr == nil && serr == nil; ok != c.ok {
			t.Errorf("%s: client %v, server %v", c.what, cerr, serr)
		}
	}
}

// ownAuthority is an operator's authority. It writes relays' certificates to files.
type ownAuthority struct {
	dir         string
	certificate *x509.Certificate
	signer      ed25519.PrivateKey
}

func newOwnAuthority(t *testing.T) *ownAuthority {
	t.Helper()
	seed := make([]byte, 32)
	rand.Read(seed)
	c, signer, err := deriveAuthority("", seed)
	if err != nil {
		t.Fatal(err)
	}
	a := &ownAuthority{t.TempDir(), c, signer}
	a.write(t, "ca.pem", "CERTIFICATE", c.Raw)
	return a
}

func (a *ownAuthority) write(t *testing.T, name, kind string, der []byte) string {
	t.Helper()
	path := filepath.Join(a.dir, name)
	if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func (a *ownAuthority) files(t *testing.T, name string) TLSFiles {
	t.Helper()
	c, err := issue(name, a.certificate, a.signer)
	if err != nil {
		t.Fatal(err)
	}
	key, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	return TLSFiles{
		Cert: a.write(t, name+".pem", "CERTIFICATE", c.Certificate[0]),
		Key:  a.write(t, name+".key", "PRIVATE KEY", key),
		CA:   filepath.Join(a.dir, "ca.pem"),
	}
}

func TestOwnFilesWithByteOrderMarks(t *testing.T) {
	files := newOwnAuthority(t).files(t, "r1")
	for _, path := range []string{files.Cert, files.Key, files.CA} {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, append([]byte("\uFEFF"), text...), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := loadIdentity(files); err != nil {
		t.Error(err)
	}
}

// With cluster.tls the authority decides who may link, even if others have the gossip key.
func TestOwnAuthority(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	ours, others := newOwnAuthority(t), newOwnAuthority(t)
	onNetwork(t, 0, func(t *testing.T, c *testCluster) {
		files := map[string]TLSFiles{"r1": ours.files(t, "any.name"), "r2": ours.files(t, "another"), "r3": others.files(t, "r3"), "r4": {}}
		for _, name := range []string{"r1", "r2", "r3", "r4"} {
			c.add(name, func(n *Node) { n.TLS = files[name] })
		}
		for _, r := range c.relays[:2] {
			r.waitMembers(t, 2)
		}
		time.Sleep(time.Minute)
		for _, r := range c.relays {
			s, err := r.Status(t.Context())
			if err != nil || len(s.Members) != 4 {
				t.Fatalf("%s: %+v, %v", r.Name, s, err)
			}
			for _, m := range s.Members {
				if want := r.Name+m.Name == "r1r2" || r.Name+m.Name == "r2r1"; want != (m.Link != nil) {
					t.Errorf("%s has a link to %s: %v", r.Name, m.Name, m.Link != nil)
				}
			}
		}
		for _, pair := range [][2]int{{0, 2}, {2, 0}, {3, 0}} {
			a, b := c.relays[pair[0]], c.relays[pair[1]]
			address := c.net.Host(b.Name).Addr().String() + ":7947"
			if err := a.links.connect(t.Context(), b.Name, address); err == nil {
				t.Errorf("%s linked to %s", a.Name, b.Name)
			}
		}
	})
}

func TestTLSFiles(t *testing.T) {
	files := newOwnAuthority(t).files(t, "a")
	for want, change := range map[string]func(*Node){
		"cluster.tls.ca: open":                        func(n *Node) { n.TLS.CA += "x" },
		"cluster.tls.ca: the file has no certificate": func(n *Node) { n.TLS.CA = n.TLS.Key },
		"cluster.tls.cert and .key: open":             func(n *Node) { n.TLS.Cert += "x" },
		"cluster.gossip is 0.0.0.0:1":                 func(n *Node) { n.Gossip = "0.0.0.0:1" }, // certificates are for links
		"":                                            func(n *Node) { n.Links = "0.0.0.0:1" },
		"cluster.key: key 1 has 31 bytes,":            func(n *Node) { n.Keys = [][]byte{make([]byte, 31)} },
	} {
		n := New("a", newTestRings())
		n.TLS = files
		change(n)
		if err := n.Check(); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// TestRotation changes the key of a cluster, relay by relay, in three rounds: accept the new key, use it, forget the old one.
func TestRotation(t *testing.T) { onNetwork(t, 3, testRotation) }

func testRotation(t *testing.T, c *testCluster) {
	past, next := c.keys[0], bytes.Repeat([]byte{9}, 32)
	for _, keys := range [][][]byte{{past, next}, {next, past}, {next}} {
		for range 3 {
			old := c.relays[0]
			old.stop()
			c.relays = c.relays[1:]
			c.add(old.Name, func(n *Node) { n.Keys = keys })
			for _, r := range c.relays {
				r.waitMembers(t, 3)
			}
		}
	}
	if err := c.relays[0].publish(t.Context(), "t", "k"); err != nil {
		t.Error(err)
	}
	late := c.add("r4") // with the old key
	time.Sleep(time.Minute)
	late.waitMembers(t, 1)
}

// A relay whose links are refused is not ready, though it sees the others by gossip.
func TestNotReadyWithoutLinks(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	ours, others := newOwnAuthority(t), newOwnAuthority(t)
	onNetwork(t, 0, func(t *testing.T, c *testCluster) {
		for _, name := range []string{"r1", "r2"} {
			files := ours.files(t, name)
			c.add(name, func(n *Node) { n.TLS = files })
		}
		for _, r := range c.relays {
			r.waitMembers(t, 2)
			<-r.Joined()
		}
		stranger := c.add("r3", func(n *Node) { n.TLS = others.files(t, "r3") })
		time.Sleep(time.Minute)
		if err := stranger.Ready(); err != errNotLinked {
			t.Errorf("it says %v", err)
		}
	})
}

// Certificates are renewed while relays run.
func TestRenewedCertificate(t *testing.T) {
	old, renewed := newOwnAuthority(t), newOwnAuthority(t)
	files := old.files(t, "r1")
	running, err := loadIdentity(files)
	if err != nil {
		t.Fatal(err)
	}
	other, err := loadIdentity(renewed.files(t, "r2"))
	if err != nil {
		t.Fatal(err)
	}
	if err, _ := handshake(t, other, running, "r1"); err == nil {
		t.Error("relays of two authorities have a link")
	}
	renewed.files(t, "r1")
	for name, path := range map[string]string{"r1.pem": files.Cert, "r1.key": files.Key, "ca.pem": files.CA} {
		text, err := os.ReadFile(filepath.Join(renewed.dir, name))
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if a, b := handshake(t, other, running, "r1"); a != nil || b != nil {
		t.Errorf("as the server: %v, %v", a, b)
	}
	if a, b := handshake(t, running, other, "r2"); a != nil || b != nil {
		t.Errorf("as the client: %v, %v", a, b)
	}
}

// Public CAs issue certificates for servers only. With one, no relay could dial another.
func TestCertificateMustAllowClientAuth(t *testing.T) {
	authority := newOwnAuthority(t)
	files := authority.files(t, "a")
	running, err := loadIdentity(files)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		usages   []x509.ExtKeyUsage
		reloaded float64
	}{
		{[]x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}, 0},
		{[]x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, 1},
		{[]x509.ExtKeyUsage{x509.ExtKeyUsageAny}, 1},
		{nil, 1},
	} {
		template := *running.certificate.Leaf
		template.ExtKeyUsage = c.usages
		der, err := x509.CreateCertificate(rand.Reader, &template, authority.certificate, template.PublicKey, authority.signer)
		if err != nil {
			t.Fatal(err)
		}
		authority.write(t, "a.pem", "CERTIFICATE", der)
		n := New("a", newTestRings())
		n.TLS = files
		err = n.Check()
		if isRefused := err != nil && strings.Contains(err.Error(), "clientAuth"); isRefused != (c.reloaded == 0) {
			t.Errorf("usages %v: %v", c.usages, err)
		}
		if got := testutil.ToFloat64(newLinkCertificateMetric(running)); got != c.reloaded {
			t.Errorf("usages %v: the metric of a running relay is %v, want %v", c.usages, got, c.reloaded)
		}
	}
}

package node

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"golang.org/x/crypto/acme"

	"freshet/cmd/freshet/child"
	"freshet/cmd/freshet/config"
)

// startResolver returns the address of a DNS server that knows only relay.test, as 127.0.0.1.
func startResolver(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go dns.ActivateAndServe(l, nil, dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		reply := new(dns.Msg).SetReply(query)
		if q := query.Question[0]; q.Qtype == dns.TypeA && q.Name == "relay.test." {
			reply.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Name, Rrtype: q.Qtype, Class: q.Qclass}, A: net.IPv4(127, 0, 0, 1)}}
		}
		_ = w.WriteMsg(reply)
	}))
	return l.Addr().String()
}

// A pebble is Let's Encrypt's test CA, on loopback. It validates challenges.
type pebble struct {
	relay *config.Config // of a relay that orders from it
	roots *x509.CertPool // of the certificates that it issues
	stop  func()

	address string // of its API
	log     *child.Transcript
}

func startPebble(t *testing.T, validSeconds int) *pebble {
	if testing.Short() {
		t.Skip("runs another program")
	}
	if _, err := exec.LookPath("pebble"); err != nil {
		t.Skip(`no pebble on PATH; "make tools" installs it`)
	}
	addresses, err := child.FreeAddresses(3)
	if err != nil {
		t.Fatal(err)
	}
	api, management, public := addresses[0], addresses[1], addresses[2]
	_, port, _ := net.SplitHostPort(public)
	files, settings := newCertificateFiles(t), filepath.Join(t.TempDir(), "pebble.json")
	files.write("pebble.test")
	files.put(settings, fmt.Appendf(nil, `{"pebble": {
		"listenAddress": %q, "managementListenAddress": %q, "certificate": %q, "privateKey": %q,
		"tlsPort": %s, "httpPort": %s, "keyAlgorithm": "ecdsa", "retryAfter": {"authz": 1, "order": 1},
		"profiles": {"default": {"validityPeriod": %d}}}}`, api, management, files.cert, files.key, port, port, validSeconds))
	cmd := exec.Command("pebble", "-config", settings, "-dnsserver", startResolver(t))
	cmd.Env = []string{"PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=0", "PEBBLE_AUTHZREUSE=100"}
	log := child.NewTranscript()
	cmd.Stdout, cmd.Stderr = io.MultiWriter(log, t.Output()), t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p := &pebble{address: api, log: log, relay: config.Default(), roots: x509.NewCertPool(), stop: sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})}
	t.Cleanup(p.stop)
	p.relay.Listen.Public, p.relay.Listen.Plain, p.relay.Listen.Admin = public, "", ""
	p.relay.TLS.ACME = config.ACME{Domains: []string{"relay.test"}, Dir: t.TempDir(), URL: "https://" + api + "/dir", CA: files.cert}

	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	get := func(url string) (body []byte) {
		if response, err := client.Get(url); err == nil {
			defer response.Body.Close()
			body, _ = io.ReadAll(response.Body)
		}
		return body
	}
	waitUntil(t, "Pebble listens", func() bool {
		return get(p.relay.TLS.ACME.URL) != nil && p.roots.AppendCertsFromPEM(get("https://"+management+"/roots/0"))
	})
	return p
}

// awaitCertificate waits until the relay serves a trusted certificate other than old.
func (p *pebble) awaitCertificate(t *testing.T, old *x509.Certificate) (leaf *x509.Certificate) {
	t.Helper()
	waitUntil(t, "a new certificate is served", func() bool {
		conn, err := tls.Dial("tcp", p.relay.Listen.Public, &tls.Config{ServerName: "relay.test", RootCAs: p.roots})
		if err != nil {
			return false
		}
		defer conn.Close()
		leaf = conn.ConnectionState().PeerCertificates[0]
		return !leaf.Equal(old)
	})
	return leaf
}

func TestACMEIssuesAndStores(t *testing.T) {
	t.Parallel()
	ca := startPebble(t, 90*86400)
	n := startNode(t, ca.relay)
	leaf := ca.awaitCertificate(t, nil)
	if got := testutil.ToFloat64(n.certificates.expiry()); got != float64(leaf.NotAfter.Unix()) {
		t.Errorf("the metric is %v, the expiry %v", got, leaf.NotAfter)
	}
	if !visit(t, n, "h1", &tls.Config{ServerName: "other.test", InsecureSkipVerify: true}).PeerCertificates[0].Equal(leaf) {
		t.Error("an unknown name did not get the default certificate")
	}
	n.stop()
	ca.stop()
	ca.relay.Listen.Public = "127.0.0.1:0"
	n = startNode(t, ca.relay)
	for _, protocol := range []string{"h1", "h3"} {
		if !visit(t, n, protocol, &tls.Config{ServerName: "relay.test", RootCAs: ca.roots}).PeerCertificates[0].Equal(leaf) {
			t.Errorf("%s: another certificate after a restart", protocol)
		}
	}
}

func TestACMERenews(t *testing.T) {
	t.Parallel()
	ca := startPebble(t, 12)
	startNode(t, ca.relay)
	first := ca.awaitCertificate(t, nil)
	if second := ca.awaitCertificate(t, first); !second.NotAfter.After(first.NotAfter) {
		t.Errorf("renewed from %v to %v", first.NotAfter, second.NotAfter)
	}
}

func TestACMEReplacesARevokedCertificate(t *testing.T) {
	t.Parallel()
	ca := startPebble(t, 90*86400)
	n := startNode(t, ca.relay)
	first := ca.awaitCertificate(t, nil)
	n.stop()
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	client := acme.Client{DirectoryURL: ca.relay.TLS.ACME.URL, HTTPClient: &http.Client{Transport: transport}}
	for _, pair := range n.certificates.acme.Certificates {
		if err := client.RevokeCert(t.Context(), pair.PrivateKey.(crypto.Signer), first.Raw, acme.CRLReasonSuperseded); err != nil {
			t.Fatal(err)
		}
	}
	waitUntil(t, "a successor would have a later date", func() bool { return time.Since(first.NotBefore) > time.Second })
	startNode(t, ca.relay)
	second := ca.awaitCertificate(t, first)
	if !bytes.Equal(second.RawSubjectPublicKeyInfo, first.RawSubjectPublicKeyInfo) {
		t.Error("the key was not kept")
	}
}

func TestACMEReportsFailedRenewal(t *testing.T) {
	t.Parallel()
	ca := startPebble(t, 12)
	n := startNode(t, ca.relay)
	ca.awaitCertificate(t, nil)
	n.stop() // nobody answers the next challenge
	log := child.NewTranscript()
	s, err := openCertificates(ca.relay.TLS, slog.New(slog.NewTextHandler(log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	go s.acme.Run(t.Context())
	waitUntil(t, "the CA's reason is logged", func() bool { return strings.Contains(log.String(), "Failed to connect") })
}

func TestACMEReportsFailedValidation(t *testing.T) {
	t.Parallel()
	ca := startPebble(t, 86400)
	ca.relay.TLS.ACME.Domains = []string{"unresolved.test"}
	log := child.NewTranscript()
	s, err := openCertificates(ca.relay.TLS, slog.New(slog.NewTextHandler(log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	go s.acme.Run(t.Context())
	waitUntil(t, "the order has ended", func() bool { return strings.Contains(log.String(), "not obtained") })
	if _, line, _ := strings.Cut(log.String(), "not obtained"); !strings.Contains(line, "unable to satisfy") || !strings.Contains(line, "acme:error:") {
		t.Errorf("the log has %q", log)
	}
	if got := testutil.ToFloat64(s.expiry()); got != 0 {
		t.Errorf("the expiry metric is %v", got)
	}
	if testutil.ToFloat64(s.expiring()) != 1 {
		t.Error("a missing certificate raises no alert")
	}
}

func TestACMENeedsAWritableFolder(t *testing.T) {
	c := config.Default()
	c.Listen.Public, c.Listen.Plain, c.Listen.Admin = "127.0.0.1:0", "", ""
	c.TLS.ACME = config.ACME{Domains: []string{"relay.test"}, Dir: "/dev/null", URL: "https://ca.test"}
	_, err := Open(c, Options{Log: slog.New(slog.DiscardHandler)})
	if err == nil || !strings.Contains(err.Error(), "tls.acme.dir /dev/null") {
		t.Errorf("got %v", err)
	}
}

package node

import (
	"crypto/tls"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"

	"freshet/cmd/freshet/config"
)

// visit makes a request over a new connection, and returns that connection's state.
func visit(t *testing.T, n *testNode, protocol string, secure *tls.Config) *tls.ConnectionState {
	t.Helper()
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: secure, DisableKeepAlives: true}}
	if protocol == "h3" {
		transport := &http3.Transport{TLSClientConfig: secure, Dial: quic.DialAddr} // without 0-RTT
		defer transport.Close()
		client.Transport = transport
	}
	response, err := client.Get("https://" + n.listeners.public.Addr().String() + "/freshet.js")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if _, err := io.Copy(io.Discard, response.Body); err != nil {
		t.Fatal(err)
	}
	return response.TLS
}

func waitUntil(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !holds(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func TestCertificatesBySNI(t *testing.T) {
	t.Parallel()
	first, second := newCertificateFiles(t), newCertificateFiles(t)
	first.write("a.test")
	second.write("*.b.test")
	settings := config.TLS{Cert: first.cert, Key: first.key, Certificates: []config.KeyPair{{Cert: second.cert, Key: second.key}}}
	n := startMember(t, "a", func(c *config.Config) { c.Listen.Public, c.TLS = "127.0.0.1:0", settings })
	check := func(asked, want string) {
		t.Helper()
		for _, protocol := range []string{"h1", "h3"} {
			state := visit(t, n, protocol, &tls.Config{ServerName: asked, InsecureSkipVerify: true})
			if err := state.PeerCertificates[0].VerifyHostname(want); err != nil {
				t.Errorf("%s, SNI %q: %v", protocol, asked, err)
			}
		}
	}
	check("a.test", "a.test")
	check("X.b.test", "x.b.test")
	check("c.test", "a.test")
	check("", "a.test")

	second.write("c.test")
	if err := n.certificates.reload(settings); err != nil {
		t.Fatal(err)
	}
	check("c.test", "c.test")
	os.Remove(second.key)
	if err := n.certificates.reload(settings); err == nil || !strings.Contains(err.Error(), "tls.certificates[0].key") {
		t.Errorf("without a key: %v", err)
	}
	check("c.test", "c.test")
}

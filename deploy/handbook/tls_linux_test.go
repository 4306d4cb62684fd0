package handbook

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"path/filepath"
	"regexp"
	"sync"
	"syscall"
	"testing"
	"time"

	"freshet/deploy/internal/stage"
)

// TestCertificateChanges does what docs/operations/tls.md says: a cluster begins with files, changes to
// ACME, and replaces a leaked key. No handshake may fail, and no viewer may miss an event.
func TestCertificateChanges(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	for _, program := range []string{"curl", "iptables", "run-parts"} {
		stage.Program(t, program)
	}
	if !runInside(t) {
		return
	}
	// The worst case: the CA asks the relay that a rollout reaches last.
	records["events.example.com."] = [][4]byte{{10, 99, 3, 2}}
	s := newSite(t, 3)
	s.here("mkdir -p /etc/cron.daily; mount -t tmpfs tmpfs /etc/cron.daily") // without this machine's jobs
	page := readPage(t, "operations/tls.md")
	page.take("TLS", 1)                           // TestSelfSignedPages runs it
	page.take("Automatic certificates (ACME)", 1) // only settings
	page.take("Several certificates", 1)          // only settings

	s.installRelays()
	s.followTLS(page.take("Certificate files", 1))
	s.operator.follow(readPage(t, "second-day.md").take("Roll out a change", 1)...)
	s.operator.run("sh install.sh $hosts")
	first := s.issueFiles()
	s.here("touch -d yesterday /etc/letsencrypt/live/*/*") // tar keeps only whole seconds
	s.followTLS(page.take("Copying files to several hosts", 1))
	s.startRelays()

	t.Log("ssh does not reach relay2 at a renewal")
	renewed := s.issueFiles()
	s.operator.run(`mv $HOSTS/relay2 $HOSTS/down
		if run-parts /etc/letsencrypt/renewal-hooks/deploy; then echo the hook hides its failure; exit 1; fi
		mv $HOSTS/down $HOSTS/relay2`)
	s.wantCertificate(renewed, "relay1", "relay3")
	s.wantCertificate(first, "relay2")
	s.operator.run("run-parts /etc/cron.daily")
	s.wantCertificate(renewed, "relay2")

	traffic := s.startTraffic()
	s.watchHandshakes()
	toACME := page.take("Changing from files to ACME", 5)
	s.followTLS(toACME)
	s.on("relay3", "test ! -e /etc/freshet/tls/privkey.pem")
	leaked := s.awaitCertificate(s.names...)
	if leaked.Equal(renewed) {
		t.Fatal("the relays still serve the files")
	}

	s.followTLS(page.take("Changing from ACME to files", 3))
	s.wantCertificate(leaked, s.names...)
	replace := page.take("Replacing a leaked key", 3)
	s.operator.follow(replace[0])
	s.followTLS(toACME)
	s.operator.follow(replace[1])
	if bytes.Equal(s.awaitCertificate(s.names...).RawSubjectPublicKeyInfo, leaked.RawSubjectPublicKeyInfo) {
		t.Error("the relays still serve the leaked key")
	}
	const certbot = `certbot() { [ "$1 $2 $4" = "revoke --cert-path --key-path" ] && cat "$3" "$5" > revoked.pem; }` + "\n"
	s.operator.run(certbot + replace[2].Text)
	if !s.loadCertificate(filepath.Join(s.operator.home, "revoked.pem")).Equal(leaked) {
		t.Error("Certbot gets another certificate to revoke than the leaked one")
	}
	traffic.wantNothingMissed()
	page.wantAllTaken()
}

var tlsSection = regexp.MustCompile(`(?m)^tls:\n(  .*\n)+`)

// followTLS follows blocks of tls.md, where YAML replaces the section tls of the operator's file.
func (s *site) followTLS(blocks []stage.Block) {
	s.t.Helper()
	for _, block := range blocks {
		if block.Language == "yaml" {
			block.File = "freshet.yaml"
			block.Text = tlsSection.ReplaceAllLiteralString(s.operator.run("cat freshet.yaml"), block.Text)
		}
		s.operator.follow(block)
	}
}

// issueFiles leaves a new certificate where Certbot does, and makes the operator's machine trust it.
func (s *site) issueFiles() *x509.Certificate {
	pem := stage.Certificate(s.t, 90*24*time.Hour)
	s.here(`cd /etc; mkdir -p letsencrypt/live/events.example.com letsencrypt/renewal-hooks/deploy
		ln -sf ` + pem + ` letsencrypt/live/events.example.com/fullchain.pem
		ln -sf ` + pem + ` letsencrypt/live/events.example.com/privkey.pem
		openssl x509 -in ` + pem + ` >> ` + trustStore)
	return s.loadCertificate(pem)
}

// loadCertificate reads a file that must also have the certificate's key.
func (s *site) loadCertificate(file string) *x509.Certificate {
	s.t.Helper()
	pair, err := tls.LoadX509KeyPair(file, file)
	if err != nil {
		s.t.Fatal(err)
	}
	return pair.Leaf
}

// watchHandshakes fails the test if a relay accepts a connection, but has no trusted certificate for it.
func (s *site) watchHandshakes() {
	var visitors sync.WaitGroup
	s.t.Cleanup(visitors.Wait)
	for _, host := range s.names {
		visitors.Go(func() {
			for pause(s.t.Context(), 100*time.Millisecond) {
				_, err := servedCertificate(host)
				_, isSocketError := errors.AsType[syscall.Errno](err)
				isRestarting := isSocketError || errors.Is(err, io.EOF)
				if err != nil && !isRestarting {
					s.t.Errorf("a handshake with %s failed: %v", host, err)
					return
				}
			}
		})
	}
}

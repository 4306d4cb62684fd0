package node

import (
	"crypto/tls"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"freshet/cluster"
	"freshet/cmd/freshet/child"
	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/tools/testcert"
	"freshet/cmd/freshet/internal/warnings"
)

const day = 24 * time.Hour

// agedCertificate returns a file with a certificate and its key.
func agedCertificate(t *testing.T, name string, lifetime, left time.Duration) string {
	end := time.Now().Add(left)
	return testcert.WriteFile(t, testcert.New(testcert.Options{Host: name, NotBefore: end.Add(-lifetime), NotAfter: end}).PEM())
}

// storedACME returns settings whose folder has the file as the certificate of relay.test.
func storedACME(t *testing.T, file string) config.ACME {
	settings := config.ACME{Domains: []string{"relay.test"}, Dir: t.TempDir(), URL: "https://ca.test"}
	folder := filepath.Join(settings.Dir, "ca.test")
	if err := os.Mkdir(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(file, filepath.Join(folder, "relay.test")); err != nil {
		t.Fatal(err)
	}
	return settings
}

func loadCertificates(t *testing.T, c config.TLS) *certificateSet {
	s, err := openCertificates(c, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	s.acme.Load()
	return s
}

func TestExpiryIsReported(t *testing.T) {
	for _, c := range []struct {
		lifetime, left time.Duration
		want           string
	}{
		{160 * time.Hour, 50 * time.Hour, ""},
		{160 * time.Hour, 39 * time.Hour, "expires at"},
		{90 * day, 8 * day, ""},
		{90 * day, 6 * day, "expires at"},
		{90 * day, -time.Second, "expired at"},
	} {
		synctest.Test(t, func(t *testing.T) {
			aged := func() string { return agedCertificate(t, "relay.test", c.lifetime, c.left) }
			first, second, link := aged(), aged(), aged()
			settings := config.Default()
			settings.TLS = config.TLS{Cert: first, Key: first, Certificates: []config.KeyPair{{Cert: second, Key: second}}, ACME: storedACME(t, aged())}
			settings.Cluster.TLS.Cert, settings.Cluster.TLS.Key = link, link
			log := child.NewTranscript()
			n := &Node{
				certificates: loadCertificates(t, settings.TLS),
				member:       &membership{Node: &cluster.Node{TLS: cluster.TLSFiles(settings.Cluster.TLS)}},
				log:          slog.New(slog.NewTextHandler(log, nil)),
			}
			checked := strings.Join(warnings.Log(n.log, config.Layers{}, settings), "\n")
			go n.watchExpiry(t.Context())
			time.Sleep(61 * time.Minute)

			count := 0
			if c.want != "" {
				count = 1
			}
			for _, subject := range []string{first, second, link, "ACME certificate of relay.test"} {
				text := subject + " " + c.want
				if strings.Count(checked, text) != count || strings.Count(log.String(), text) != 2*count {
					t.Errorf("%+v, %s: the check says %q, the log %q", c, subject, checked, log)
				}
			}
			if got := testutil.ToFloat64(n.certificates.expiring()); got != float64(count) {
				t.Errorf("%+v: the metric is %v", c, got)
			}
		})
	}
}

func TestFilesReplaceAnExpiredACMECertificate(t *testing.T) {
	for _, c := range []struct {
		acmeLeft, fileLeft time.Duration
		fileName           string
		wantsFile          bool
	}{
		{day, 2 * day, "relay.test", false},
		{-day, day, "relay.test", true},
		{-day, day, "other.test", false},
		{-day, -2 * day, "relay.test", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			file := agedCertificate(t, c.fileName, 90*day, c.fileLeft)
			s := loadCertificates(t, config.TLS{Cert: file, Key: file, ACME: storedACME(t, agedCertificate(t, "relay.test", 90*day, c.acmeLeft))})
			began := time.Now()
			got, err := s.choose(&tls.ClientHelloInfo{ServerName: "relay.test", SupportedVersions: []uint16{tls.VersionTLS13}})
			if isFile := got == s.local[0].pair(); err != nil || isFile != c.wantsFile {
				t.Errorf("%+v: got the file: %v, error %v", c, isFile, err)
			}
			if waited := time.Since(began); c.wantsFile && waited > 0 {
				t.Errorf("the handshake waited %v for the CA", waited)
			}
		})
	}
}

func TestRelayStartsWithAnExpiredCertificate(t *testing.T) {
	t.Parallel()
	file := agedCertificate(t, "relay.test", 90*day, -day)
	c := config.Default()
	c.Listen.Public, c.Listen.Plain, c.Listen.Admin = "127.0.0.1:0", "", ""
	c.TLS.Cert, c.TLS.Key = file, file
	log := child.NewTranscript()
	<-startNodeWith(t, c, Options{Log: slog.New(slog.NewTextHandler(log, nil))}).ready
	waitUntil(t, "the expiry is logged", func() bool { return strings.Contains(log.String(), file+" expired") })
}

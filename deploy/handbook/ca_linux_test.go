package handbook

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"freshet/deploy/internal/stage"
)

const (
	caAddress    = gateway + ":14000"
	caManagement = gateway + ":15000"
	// ownCA is the variable that makes a relay order from startCA's Pebble.
	ownCA = "FRESHET_TLS_ACME_URL=https://" + caAddress + "/dir"
)

// startCA starts Pebble, Let's Encrypt's test CA. It validates each challenge on port 443 of the name's
// first address. All machines trust its API and the certificates that it issues.
func (s *site) startCA() {
	dir := s.t.TempDir()
	cert, key := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	s.command("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
		"-subj", "/CN=Pebble", "-addext", "subjectAltName=IP:"+gateway, "-out", cert, "-keyout", key)
	settings := filepath.Join(dir, "pebble.json")
	text := fmt.Appendf(nil, `{"pebble": {
		"listenAddress": %q, "managementListenAddress": %q, "certificate": %q, "privateKey": %q,
		"tlsPort": 443, "httpPort": 80, "keyAlgorithm": "ecdsa", "retryAfter": {"authz": 1, "order": 1},
		"profiles": {"default": {"validityPeriod": 7776000}}}}`, caAddress, caManagement, cert, key)
	if err := os.WriteFile(settings, text, 0o600); err != nil {
		s.t.Fatal(err)
	}
	s.t.Setenv("PEBBLE_VA_NOSLEEP", "1")
	s.t.Setenv("PEBBLE_WFE_NONCEREJECT", "0")
	s.t.Setenv("PEBBLE_AUTHZREUSE", "0")
	stage.Serve(s.t, caManagement, "pebble", "-config", settings)

	root := s.command("curl", "-fsS", "--noproxy", "*", "--cacert", cert, "https://"+caManagement+"/roots/0")
	trust := fmt.Sprintf("echo '%s' | cat - %s >> %s", root, cert, trustStore)
	s.here(trust)
	for _, host := range s.names {
		s.on(host, trust)
	}
}

// servedCertificate returns a host's certificate for events.example.com, if the operator's machine trusts it.
func servedCertificate(host string) (*x509.Certificate, error) {
	trusted, err := os.ReadFile(trustStore)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{ServerName: "events.example.com", RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(trusted)
	conn, err := tls.DialWithDialer(&net.Dialer{Timeout: stage.Patience}, "tcp", host+":443", config)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.ConnectionState().PeerCertificates[0], nil
}

// awaitCertificate waits until the hosts all serve one trusted certificate, and returns it.
func (s *site) awaitCertificate(hosts ...string) (certificate *x509.Certificate) {
	s.t.Helper()
	var err error
	stage.Eventually(s.t, func() bool {
		certificate, err = servedCertificate(hosts[0])
		return err == nil
	}, func() string { return fmt.Sprintf("%s serves no trusted certificate: %v", hosts[0], err) })
	s.wantCertificate(certificate, hosts[1:]...)
	return certificate
}

// wantCertificate waits until the hosts serve this certificate.
func (s *site) wantCertificate(want *x509.Certificate, hosts ...string) {
	s.t.Helper()
	for _, host := range hosts {
		var got *x509.Certificate
		var err error
		stage.Eventually(s.t, func() bool {
			got, err = servedCertificate(host)
			return want.Equal(got)
		}, func() string {
			if err != nil {
				return fmt.Sprintf("%s serves no trusted certificate: %v", host, err)
			}
			return fmt.Sprintf("%s serves the certificate of %v, want that of %v", host, got.NotBefore, want.NotBefore)
		})
	}
}

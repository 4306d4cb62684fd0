package config

import (
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
)

// A KeyPair names the PEM files of a certificate chain and its private key.
type KeyPair struct {
	Cert string `key:"cert"`
	Key  string `key:"key"`
}

// ACME obtains certificates from a CA such as Let's Encrypt.
type ACME struct {
	Domains []string `key:"domains"` // none: off
	Dir     string   `key:"dir"`     // for the account key and the certificates
	Email   string   `key:"email"`
	URL     string   `key:"url"` // of the CA's directory
	CA      string   `key:"ca"`  // file, PEM: trusted for URL besides the system's roots
}

// On reports whether any certificate is configured.
func (t TLS) On() bool {
	return t.Cert != "" || t.SelfSigned.On || len(t.Certificates) > 0 || len(t.ACME.Domains) > 0
}

func parseKeyPairs(text string) ([]KeyPair, error) {
	return parseYAML(text, "certificates", "[{cert: a.pem, key: a.key}]", sections[KeyPair])
}

func (l *loader) checkKeyPairs() {
	for i, pair := range l.config.TLS.Certificates {
		if pair.Cert == "" || pair.Key == "" {
			l.complain(fmt.Sprintf("tls.certificates[%d]", i), "needs both cert and key")
		}
	}
}

var domainName = regexp.MustCompile(`^[a-z0-9-]{1,63}(\.[a-z0-9-]{1,63})+$`)

func (l *loader) checkACME() {
	a := &l.config.TLS.ACME
	if u, err := url.Parse(a.URL); err != nil || u.Scheme != "https" || u.Host == "" {
		l.complain("tls.acme.url", fmt.Sprintf("%q is not an https URL", withoutSecrets(a.URL)))
	}
	if len(a.Domains) == 0 {
		if a.Dir != "" || a.Email != "" || a.CA != "" {
			l.complain("tls.acme", "has no effect without tls.acme.domains")
		}
		return
	}
	for i, written := range a.Domains {
		name := strings.TrimSuffix(strings.ToLower(written), ".")
		if _, err := netip.ParseAddr(name); err == nil || !domainName.MatchString(name) {
			l.complain(fmt.Sprintf("tls.acme.domains[%d]", i),
				fmt.Sprintf("%q is not a domain like events.example.com: no wildcard, address or port, and Punycode for Unicode", written))
		}
		a.Domains[i] = name
	}
	cluster := l.config.Cluster
	isAuthenticated := len(cluster.Key) > 0 || cluster.TLS.Cert != ""
	if cluster.On() && !isAuthenticated {
		l.complain("tls.acme.domains", "needs cluster.key or cluster.tls in a cluster, since the relays share the certificate's private key")
	}
	if a.Dir == "" {
		l.complain("tls.acme.domains", "needs tls.acme.dir, a persistent folder for the account key and the certificates")
	}
}

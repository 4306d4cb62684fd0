// Package testcert makes certificates for the tests and tools of cmd. Each is valid for servers and
// clients, by default from an hour ago for a year.
package testcert

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// Options describe a certificate.
type Options struct {
	Name        string // the common name
	Host        string // the DNS name or IP address that it is valid for; "" = none
	RSABits     int    // 0 = ECDSA with P-256
	IsAuthority bool
	Issuer      *Pair // nil = self-signed

	NotBefore, NotAfter time.Time
}

// A Pair is a certificate and its key.
type Pair struct {
	Leaf            *x509.Certificate
	Key             crypto.Signer
	CertPEM, KeyPEM []byte
}

// New panics if the options are invalid.
func New(o Options) *Pair {
	p := new(Pair)
	if o.RSABits > 0 {
		p.Key = must(rsa.GenerateKey(rand.Reader, o.RSABits))
	} else {
		p.Key = must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	}
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: o.Name},
		NotBefore:   cmp.Or(o.NotBefore, time.Now().Add(-time.Hour)),
		NotAfter:    cmp.Or(o.NotAfter, time.Now().AddDate(1, 0, 0)),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		IsCA:        o.IsAuthority, BasicConstraintsValid: o.IsAuthority,
	}
	ip := net.ParseIP(o.Host)
	if ip != nil {
		template.IPAddresses = []net.IP{ip}
	} else if o.Host != "" {
		template.DNSNames = []string{o.Host}
	}
	issuer := cmp.Or(o.Issuer, &Pair{Leaf: template, Key: p.Key})
	der := must(x509.CreateCertificate(rand.Reader, template, issuer.Leaf, p.Key.Public(), issuer.Key))
	p.Leaf = must(x509.ParseCertificate(der))
	p.CertPEM = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	p.KeyPEM = pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(p.Key))})
	return p
}

// PEM returns the certificate, followed by its key.
func (p *Pair) PEM() []byte { return slices.Concat(p.CertPEM, p.KeyPEM) }

// WriteFile returns the path of a new file that lasts as long as the test.
func WriteFile(t testing.TB, text []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "tls.pem")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
